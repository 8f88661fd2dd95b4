# Generated from specs.yaml by the operator's tests with UPDATE_SNAPSHOTS=1.
from-kafka-full:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    kafka:
      addPrefix: commands/
      brokers:
      - kafka:9093
      caFile: /etc/mqtt-bridge/kafka-ca.crt
      certFile: /etc/mqtt-bridge/kafka-tls.crt
      group: plant
      keyFile: /etc/mqtt-bridge/kafka-tls.key
      options:
        broker.address.family: v4
        broker.address.ttl: '10000'
        check.crcs: 'true'
        client.dns.lookup: use_all_dns_ips
        client.id: plant
        client.rack: a
        connections.max.idle.ms: '10000'
        fetch.min.bytes: '10000'
        fetch.wait.max.ms: '10000'
        metadata.max.age.ms: '10000'
        receive.message.max.bytes: '100000000'
        reconnect.backoff.max.ms: '10000'
        reconnect.backoff.ms: '10000'
        retry.backoff.max.ms: '10000'
        retry.backoff.ms: '10000'
        socket.connection.setup.timeout.ms: '10000'
        socket.keepalive.enable: 'true'
        socket.receive.buffer.bytes: '10000'
        socket.send.buffer.bytes: '10000'
        socket.timeout.ms: '10000'
        ssl.cipher.suites: HIGH
        ssl.curves.list: X25519
        ssl.endpoint.identification.algorithm: https
        ssl.sigalgs.list: RSA+SHA256
        topic.metadata.refresh.interval.ms: '10000'
      rate: 100
      retain: true
      sasl:
        mechanism: PLAIN
        passwordFile: /etc/mqtt-bridge/kafka-password
        user: plant
      start: latest
      tls: true
      topicFromKey: true
      topics:
      - commands
      - settings
  metrics:
    listen: 0.0.0.0:9090
  name: plant
from-kafka-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    kafka:
      brokers:
      - kafka:9092
      group: bridge-plant_b32a2bd4
      topics:
      - commands
  metrics:
    listen: 0.0.0.0:9090
  name: plant
from-mqtt-full:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  discardUnstorable: true
  from:
    mqtt:
      addPrefix: old/
      caFile: /etc/mqtt-bridge/mqtt-ca.crt
      certFile: /etc/mqtt-bridge/mqtt-tls.crt
      clientId: plant-7
      filters:
      - sensors/+/temp
      keyFile: /etc/mqtt-bridge/mqtt-tls.key
      passwordFile: /etc/mqtt-bridge/mqtt-password
      rate: 100
      retain: true
      stripPrefix: sensors/
      url: mqtts://old:8883
      user: plant
      version: 3.1.1
  metrics:
    listen: 0.0.0.0:9090
  name: plant
from-mqtt-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    mqtt:
      clientId: bridge-plant_b32a2bd4
      filters:
      - '#'
      url: mqtt://old
  metrics:
    listen: 0.0.0.0:9090
  name: plant
http-json-lines:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    http:
      batchSize: 8000
      body: json
      format: jsonLines
      url: http://clickhouse:8123
http-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    http:
      urlFile: /etc/mqtt-bridge/http-url
http-line-protocol:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    http:
      allowPlainHttp: true
      elementTag: ''
      fields:
        temp: json.temp
      format: lineProtocol
      headerFiles:
        Authorization: /etc/mqtt-bridge/http-header-0
      measurement: '''readings'''
      tags:
        device: levels[1]
      time: json.ts
      typeSuffixes: false
      url: http://influx:8086/api/v2/write?bucket=plant
http-line-protocol-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    http:
      format: lineProtocol
      measurement: '"plant"'
      tags: {}
      url: http://influx:8086/write
http-single:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    http:
      body: json.temp
      caFile: /etc/mqtt-bridge/http-ca.crt
      certFile: /etc/mqtt-bridge/http-tls.crt
      format: single
      headerFiles:
        X-Api-Key: /etc/mqtt-bridge/http-header-0
      headers:
        X-Site: '7'
      keyFile: /etc/mqtt-bridge/http-tls.key
      messageHeaders:
        X-Topic: topic
      method: PUT
      passwordFile: /etc/mqtt-bridge/http-password
      path: levels[1]
      query:
        topic: topic
      successStatuses:
      - 303
      timeoutSeconds: 3600
      url: https://api/devices
      user: plant
postgres-full:
  broker:
    caFile: /etc/mqtt-bridge/broker-ca.crt
    certFile: /etc/mqtt-bridge/broker-tls.crt
    keyFile: /etc/mqtt-bridge/broker-tls.key
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtts://broker:8883
    user: ann
  each: json.readings
  from:
    group: sql
    queue: plant
  keepNan: true
  metrics:
    listen: 0.0.0.0:9090
  name: plant_site-7
  onMissingPosition: replay
  onUnknownError: wait
  to:
    postgres:
      caFile: /etc/mqtt-bridge/postgres-ca.crt
      columns:
        caSecret: topic
        temp: json.temp
      conflictKey:
      - caSecret
      latestBy: temp
      onConflict: update
      passwordFile: /etc/mqtt-bridge/postgres-password
      table: plant.readings
      url: postgres://app@db/plant
  where: has(json.temp)
postgres-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    postgres:
      table: '"plant"'
      urlFile: /etc/mqtt-bridge/postgres-url
to-kafka-by-expression:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant_b32a2bd4
  to:
    kafka:
      brokers:
      - kafka:9092
      delivery: atLeastOnce
      headers: {}
      topicFrom: levels[0]
to-kafka-full:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant_b32a2bd4
  to:
    kafka:
      brokers:
      - kafka:9093
      caFile: /etc/mqtt-bridge/kafka-ca.crt
      certFile: /etc/mqtt-bridge/kafka-tls.crt
      delivery: exactlyOnce
      headers:
        topic: topic
      key: levels[1]
      keyFile: /etc/mqtt-bridge/kafka-tls.key
      options:
        allow.auto.create.topics: 'false'
        batch.num.messages: '10000'
        batch.size: '10000'
        broker.address.family: v4
        broker.address.ttl: '10000'
        client.dns.lookup: use_all_dns_ips
        client.id: plant
        client.rack: a
        compression.level: '1'
        compression.type: lz4
        connections.max.idle.ms: '10000'
        linger.ms: '5'
        message.max.bytes: '10000'
        message.timeout.ms: '10000'
        metadata.max.age.ms: '10000'
        partitioner: murmur2
        reconnect.backoff.max.ms: '10000'
        reconnect.backoff.ms: '10000'
        request.timeout.ms: '10000'
        retry.backoff.max.ms: '10000'
        retry.backoff.ms: '10000'
        socket.connection.setup.timeout.ms: '10000'
        socket.keepalive.enable: 'true'
        socket.receive.buffer.bytes: '10000'
        socket.send.buffer.bytes: '10000'
        socket.timeout.ms: '10000'
        ssl.cipher.suites: HIGH
        ssl.curves.list: X25519
        ssl.endpoint.identification.algorithm: https
        ssl.sigalgs.list: RSA+SHA256
        topic.metadata.refresh.interval.ms: '10000'
        transaction.timeout.ms: '10000'
      positionsTopic: positions
      sasl:
        mechanism: SCRAM-SHA-512
        passwordFile: /etc/mqtt-bridge/kafka-password
        user: plant
      tls: true
      topic: readings
      value: json.temp
to-kafka-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant_b32a2bd4
  to:
    kafka:
      brokers:
      - kafka:9092
      topic: plant
to-mqtt-full:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    mqtt:
      addPrefix: sites/7/
      caFile: /etc/mqtt-bridge/mqtt-ca.crt
      certFile: /etc/mqtt-bridge/mqtt-tls.crt
      clientId: plant-7
      inFlight: 65535
      inbound:
        addPrefix: commands/
        filters:
        - commands/7/#
        rate: 1
        retain: false
        stripPrefix: commands/7/
      keyFile: /etc/mqtt-bridge/mqtt-tls.key
      passwordFile: /etc/mqtt-bridge/mqtt-password
      payloadBytesMax: 131072
      rate: 1000000
      retain: false
      stripPrefix: plant/
      url: mqtts://cloud:8883
      user: plant
      version: '5.0'
to-mqtt-least:
  broker:
    passwordFile: /etc/mqtt-bridge/broker-password
    url: mqtt://mqtt.ns.svc.local:1883
    user: bridge-plant
  from:
    group: bridge-plant
    queue: plant
  metrics:
    listen: 0.0.0.0:9090
  name: plant
  to:
    mqtt:
      clientId: bridge-plant_b32a2bd4
      url: mqtt://cloud
