# Specs of MqttBridges that together have every field. configs.yaml has their configurations, which a test of mqtt-bridge reads.
postgres-least: { from: { filters: [a] }, to: { postgres: { urlSecret: { name: db-app } } } }
postgres-full:
  broker:
    url: mqtts://broker:8883
    user: ann
    passwordSecret: { name: ann }
    caSecret: { name: broker-ca }
    certificateSecret: { name: ann-tls }
  from: { queue: plant, group: sql }
  where: has(json.temp)
  each: json.readings
  onMissingPosition: replay
  onUnknownError: wait
  onEqualRefusals: reject
  keepNan: true
  idSuffix: site-7
  to:
    postgres:
      onConflict: update
      conflictKey: [caSecret]
      latestBy: temp
      url: postgres://app@db/plant
      passwordSecret: { name: db-app }
      caSecret: { name: db-ca }
      table: plant.readings
      columns: { temp: json.temp, caSecret: topic }
to-mqtt-least: { from: { filters: [a] }, to: { mqtt: { url: "mqtt://cloud" } } }
to-mqtt-full:
  from: { filters: [a] }
  to:
    mqtt:
      url: mqtts://cloud:8883
      user: plant
      passwordSecret: { name: cloud, key: secret }
      caSecret: { name: cloud-ca }
      certificateSecret: { name: cloud-tls }
      version: 5
      clientId: plant-7
      stripPrefix: plant/
      addPrefix: sites/7/
      rate: 1000000
      retain: false
      inFlight: 65535
      payloadBytesMax: 131072
      inbound: { filters: ["commands/7/#"], stripPrefix: commands/7/, addPrefix: commands/, rate: 1, retain: false }
from-mqtt-least: { from: { mqtt: { url: "mqtt://old", filters: ["#"] } } }
from-mqtt-full:
  discardUnstorable: true
  from:
    mqtt:
      url: mqtts://old:8883
      user: plant
      passwordSecret: { name: old }
      caSecret: { name: old-ca }
      certificateSecret: { name: old-tls }
      version: 3.1.1
      clientId: plant-7
      filters: [sensors/+/temp]
      stripPrefix: sensors/
      addPrefix: old/
      rate: 100
      retain: true
http-least: { from: { filters: [a] }, to: { http: { urlSecret: { name: hook } } } }
http-single:
  from: { filters: [a] }
  to:
    http:
      url: https://api/devices
      format: single
      method: PUT
      user: plant
      passwordSecret: { name: api }
      headers: { X-Site: "7" }
      headerSecrets: { X-Api-Key: { name: api, key: key } }
      caSecret: { name: api-ca }
      certificateSecret: { name: api-tls }
      timeoutSeconds: 3600
      successStatuses: [303]
      path: "levels[1]"
      query: { topic: topic }
      messageHeaders: { X-Topic: topic }
      body: json.temp
http-json-lines: { from: { filters: [a] }, to: { http: { url: "http://clickhouse:8123", format: jsonLines, batchSize: 8000, body: json } } }
http-line-protocol-least: { from: { filters: [a] }, to: { http: { url: "http://influx:8086/write", format: lineProtocol, tags: {} } } }
http-line-protocol:
  from: { filters: [a] }
  to:
    http:
      url: http://influx:8086/api/v2/write?bucket=plant
      allowPlainHttp: true
      format: lineProtocol
      headerSecrets: { Authorization: { name: influx } }
      measurement: "'readings'"
      tags: { device: "levels[1]" }
      fields: { temp: json.temp }
      time: json.ts
      elementTag: ""
      typeSuffixes: false
to-kafka-least: { from: { filters: [a] }, to: { kafka: { brokers: ["kafka:9092"] } } }
to-kafka-full:
  from: { filters: [a] }
  to:
    kafka:
      brokers: ["kafka:9093"]
      tls: true
      caSecret: { name: kafka-cluster-ca-cert }
      certificateSecret: { name: plant, certificate: user.crt, key: user.key }
      sasl: { mechanism: SCRAM-SHA-512, user: plant, passwordSecret: { name: plant } }
      options:
        broker.address.family: v4
        broker.address.ttl: 10000
        client.dns.lookup: use_all_dns_ips
        client.id: plant
        client.rack: a
        connections.max.idle.ms: 10000
        metadata.max.age.ms: 10000
        reconnect.backoff.max.ms: 10000
        reconnect.backoff.ms: 10000
        retry.backoff.max.ms: 10000
        retry.backoff.ms: 10000
        socket.connection.setup.timeout.ms: 10000
        socket.keepalive.enable: "true"
        socket.receive.buffer.bytes: 10000
        socket.send.buffer.bytes: 10000
        socket.timeout.ms: 10000
        ssl.cipher.suites: HIGH
        ssl.curves.list: X25519
        ssl.endpoint.identification.algorithm: https
        ssl.sigalgs.list: RSA+SHA256
        topic.metadata.refresh.interval.ms: 10000
        allow.auto.create.topics: "false"
        batch.num.messages: 10000
        batch.size: 10000
        compression.level: 1
        compression.type: lz4
        linger.ms: 5
        message.max.bytes: 10000
        message.timeout.ms: 10000
        partitioner: murmur2
        request.timeout.ms: 10000
        transaction.timeout.ms: 10000
      topic: readings
      key: "levels[1]"
      value: json.temp
      headers: { topic: topic }
      delivery: exactlyOnce
      positionsTopic: positions
to-kafka-by-expression: { from: { filters: [a] }, to: { kafka: { brokers: ["kafka:9092"], topicFrom: "levels[0]", headers: {}, delivery: atLeastOnce } } }
from-kafka-least: { from: { kafka: { brokers: ["kafka:9092"], topics: [commands] } } }
from-kafka-full:
  from:
    kafka:
      brokers: ["kafka:9093"]
      tls: true
      caSecret: { name: kafka-cluster-ca-cert }
      certificateSecret: { name: plant, certificate: user.crt, key: user.key }
      sasl: { mechanism: PLAIN, user: plant, passwordSecret: { name: plant } }
      options:
        broker.address.family: v4
        broker.address.ttl: 10000
        client.dns.lookup: use_all_dns_ips
        client.id: plant
        client.rack: a
        connections.max.idle.ms: 10000
        metadata.max.age.ms: 10000
        reconnect.backoff.max.ms: 10000
        reconnect.backoff.ms: 10000
        retry.backoff.max.ms: 10000
        retry.backoff.ms: 10000
        socket.connection.setup.timeout.ms: 10000
        socket.keepalive.enable: "true"
        socket.receive.buffer.bytes: 10000
        socket.send.buffer.bytes: 10000
        socket.timeout.ms: 10000
        ssl.cipher.suites: HIGH
        ssl.curves.list: X25519
        ssl.endpoint.identification.algorithm: https
        ssl.sigalgs.list: RSA+SHA256
        topic.metadata.refresh.interval.ms: 10000
        check.crcs: "true"
        fetch.min.bytes: 10000
        fetch.wait.max.ms: 10000
        receive.message.max.bytes: 100000000
      topics: [commands, settings]
      group: plant
      start: latest
      topicFromKey: true
      addPrefix: commands/
      retain: true
      rate: 100
