# Resources of release 0.8, from e2e/releases/record. Never edit them.
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: full }
spec:
  replicas: 5
  image: registry.example:5000/mqtt-broker
  version: 0.1.0
  imagePullPolicy: Always
  listeners:
  - {name: mqtt, type: mqtt, port: 11883, connectionsMax: 1000, connectionsPerSecond: 100, messagesPerSecond: 1000, bytesPerSecond: 1000000}
  - name: devices
    type: mqtts
    nodePort: 30883
    tls:
      secretName: certificate
      issuerRef: {name: ours, kind: ClusterIssuer}
      dnsNames: [mqtt.example.com]
      furtherSecretNames: [old.example.com]
      clientCA: {secretName: devices}
      clientCertificates: Required
      userFrom: CommonName
      minVersion: TLSv1.3
    service:
      type: LoadBalancer
      annotations: {example.com/pool: b}
      labels: {pool: b}
      externalTrafficPolicy: Local
      loadBalancerClass: example.com/fast
      loadBalancerIP: 203.0.113.7
      sessionAffinity: ClientIP
      loadBalancerSourceRanges: [203.0.113.0/24]
      ipFamilyPolicy: PreferDualStack
      ipFamilies: [IPv6]
      trafficDistribution: PreferClose
  - {name: ws, type: ws, port: 80, allowAnonymous: true, origins: ['https://example.com'], from: [{podSelector: {}}]}
  - {name: wss, type: wss, port: 443, tls: {secretName: certificate}, proxyProtocol: {from: [10.0.0.0/8]}}
  - {name: wss-2, type: wss, port: 444, tls: {secretName: certificate}, proxyProtocol: {from: [192.0.2.1]}}
  service: {type: LoadBalancer, annotations: {example.com/pool: a}}
  minReadySeconds: 120
  preStopSeconds: 20
  networkPolicy: {extraIngress: [{ports: [{port: 4191}]}], extraEgress: [{ports: [{port: 443}]}]}
  spread: {nodes: Required, zones: Required}
  auth:
    passwords: {secretName: users}
    acls: {secretName: users, key: rights}
    jwt:
    - issuer: https://login.example.com/
      audience: [mqtt]
      audienceClaim: azp
      jwksUrl: https://login.example.com/keys
      caSecret: {name: login}
      refreshSeconds: 60
      algorithms: [ES256]
      userClaim: name
      userPrefix: 'login:'
      rulesClaim: mqtt
      knownUsers: true
      clockSkewSeconds: 10
    http:
      url: https://accounts.example.com/mqtt
      caSecret: {name: accounts, key: root}
      tokenSecret: {name: accounts}
      timeoutMs: 500
      cacheSeconds: 10
      withoutAnswer: AllowKnown
  replication: {factor: 5, shards: 32, repairAfterSeconds: 60, commitDelayMs: 2}
  persistence: {size: 10Gi, storageClassName: fast, deletionPolicy: Delete}
  resources: {requests: {cpu: 2, memory: 1Gi}, limits: {memory: 2Gi}}
  limits: {connectionsMax: 1000, memoryBytes: 1000000000, tcpKeepaliveSeconds: 600, waitForSlowSubscribers: true}
  queues:
    overflow: Refuse
    messagesMax: 1000
    classes: [{name: meters, user: plant, clientId: 'meter-*', overflow: DropOldest, messagesMax: 10, bytesMax: 4096}]
    perShard: {sessionsMax: 4000000}
    consumerStallSeconds: 300
  sharedSubscriptions: {strategy: HashTopic}
  log: {format: Json, filter: debug}
  config: {sys_interval_seconds: 60}
  podTemplate:
    metadata: {labels: {team: a, app.kubernetes.io/instance: mine}}
    spec: {priorityClassName: high, tolerations: [{key: dedicated, operator: Exists}]}
  podDisruptionBudget: {maxUnavailable: 1}
  monitoring: {interval: 30s, labels: {release: prometheus}}
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBackupSchedule
metadata:
  name: nightly
spec:
  brokerRef:
    name: mqtt
  schedule: "0 3 * * *"
  timeZone: Europe/Berlin
  keep: 7
  encryption:
    identity:
      name: backup-key
  destination:
    s3:
      bucket: backups
      prefix: mqtt
      region: eu-central-1
      secretName: s3
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata:
  name: mqtt
spec:
  replicas: 3
  image: localhost/mqtt-broker:dev
  persistence:
    size: 256Mi
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata:
  name: jobs
spec:
  brokerRef:
    name: mqtt
  filters: ["jobs/#"]
  groups:
    - name: workers
      deadLetterQueue: failed-jobs
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata:
  name: failed-jobs
spec:
  brokerRef:
    name: mqtt
  deadLetters: true
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: readings }
spec:
  brokerRef: { name: mqtt }
  from: { filters: ["plant/+/temp"] }
  where: has(json.temp)
  to:
    postgres:
      urlSecret: { name: plant-db }
      table: readings
      columns: { device: "levels[1]", at: time, temp: json.temp }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: central }
spec:
  brokerRef: { name: mqtt }
  from: { filters: ["plant/#"] }
  to:
    mqtt:
      url: mqtts://central.example.com:8883
      user: site-7
      passwordSecret: { name: central }
      addPrefix: sites/7/
      inbound: { filters: ["sites/7/commands/#"], stripPrefix: sites/7/ }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: old }
spec:
  brokerRef: { name: mqtt }
  from:
    mqtt: { url: "mqtt://mosquitto:1883", version: 3.1.1, filters: ["sensors/+/temp"], addPrefix: old/ }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: influx }
spec:
  brokerRef: { name: mqtt }
  from: { filters: ["plant/+/temp"] }
  to:
    http:
      url: http://influxdb:8086/api/v2/write?org=acme&bucket=plant
      headerSecrets: { Authorization: { name: influx } }
      allowPlainHttp: true   # the token travels unencrypted; https:// needs no such line
      format: lineProtocol
      measurement: "'readings'"
      tags: { device: "levels[1]" }
      fields: { temp: double(json.temp) }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: events }
spec:
  brokerRef: { name: mqtt }
  from: { filters: ["plant/#"] }
  to:
    kafka:
      brokers: ["events-kafka-bootstrap:9093"]
      caSecret: { name: events-cluster-ca-cert }
      certificateSecret: { name: plant-writer, certificate: user.crt, key: user.key }
      topic: readings
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: commands }
spec:
  brokerRef: { name: mqtt }
  from:
    kafka:
      brokers: ["events-kafka-bootstrap:9094"]
      caSecret: { name: events-cluster-ca-cert }
      sasl: { mechanism: SCRAM-SHA-512, user: plant-reader, passwordSecret: { name: plant-reader } }
      topics: [commands]
      topicFromKey: true
      addPrefix: commands/
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: receipts }
spec:
  brokerRef: { name: mqtt }
  receipts: { of: ["cmd/#"], latestOnly: ["cmd/+/limit"] }
  keep: { seconds: 2592000 }
  groups: [{ name: sql }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: mqtt }
spec: { replicas: 3 }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: lamp }
spec:
  brokerRef: { name: mqtt }
  allow:
    - { topic: home/+/light }
    - { topic: home/status, access: Publish }
  deny: [home/safe/light]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: billing }
spec:
  brokerRef: { name: mqtt }
  serviceAccountRef: { name: billing }
  allow: [{ topic: bills/# }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: orders }
spec:
  brokerRef: { name: mqtt }
  filters: ["orders/#"]
  groups: [{ name: billing }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata:
  name: cloud
spec:
  broker:
    passwordSecret:
      name: cloud-bridge-login
    user: cloud-bridge
  brokerRef:
    name: mqtt
  from:
    filters:
    - "home/#"
  to:
    mqtt:
      addPrefix: houses/7/
      clientId: house-7
      inbound:
        filters:
        - "houses/7/home/#"
        stripPrefix: houses/7/
      url: "mqtt://cloud.example.com:1883"
      version: "5.0"
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: mqtt }
spec: { replicas: 3, replication: { shards: 4 } }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: till }
spec:
  brokerRef: { name: mqtt }
  allow: [{ topic: "orders/#" }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: orders }
spec:
  brokerRef: { name: mqtt }
  filters: ["orders/#"]
  groups: [{ name: packers, deadLetterQueue: orders-dead }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: orders-dead }
spec:
  brokerRef: { name: mqtt }
  deadLetters: true
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBackupSchedule
metadata: { name: nightly }
spec:
  brokerRef: { name: mqtt }
  schedule: "0 3 * * *"
  keep: 1
  destination: { volume: { claimName: backups } }
  encryption: { identity: { name: backup-key } }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBackup
metadata:
  name: day
  labels: { mqttbroker.dev/schedule: nightly }
spec:
  brokerRef: { name: mqtt }
  destination: { volume: { claimName: backups } }
  encryption: { identity: { name: backup-key } }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata:
  name: mqtt
spec:
  inheritedMetadata:
    labels: { team: plant }
    annotations: { example.com/contact: plant@example.com }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata:
  name: mqtt
spec:
  listeners:
  - name: mqtt                      # for programs inside the Kubernetes cluster
    type: mqtt
  - name: devices                   # for devices outside, with certificates
    type: mqtts
    tls:
      secretName: devices-tls
      clientCA: {secretName: devices-ca}
      userFrom: CommonName
    connectionsPerSecond: 500
    service:
      type: LoadBalancer
      externalTrafficPolicy: Local
  - name: web                       # for web pages, behind a proxy that says who connects
    type: wss
    port: 443
    tls: {secretName: web-tls}
    origins: ["https://app.example.com"]
    proxyProtocol: {from: [10.0.0.0/8]}
    service: {type: LoadBalancer}
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: backend }
spec:
  brokerRef: { name: mqtt }
  listener: mqtt
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: presence }
spec:
  brokerRef: { name: mqtt }
  filters: ["$SYS/presence/#"]
  groups: [{ name: alarms, deadLetterQueue: presence-dead }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: presence-dead }
spec:
  brokerRef: { name: mqtt }
  deadLetters: true
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: mqtt }
spec:
  version: 0.8.0                      # the tag of the image that you have pushed
  podTemplate:
    spec:
      imagePullSecrets: [{ name: registry }]
  replicas: 3
  spread: { nodes: Required }         # with three zones, also `zones: Required`
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }
  persistence:
    size: 10Gi
    maxSize: 80Gi                     # the volumes double when one is 80 % full
  listeners:
  - name: mqtt                        # for programs inside the Kubernetes cluster
    type: mqtt
  - name: devices                     # for devices outside
    type: mqtts
    tls: { secretName: devices-tls }
    service: { type: LoadBalancer, externalTrafficPolicy: Local }
  monitoring:
    labels: { release: prometheus }   # by which your Prometheus selects a PodMonitor
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: sensors }
spec:
  brokerRef: { name: mqtt }
  secretDeletionPolicy: Retain        # the password outlives this resource
  allow: [{ topic: "plant/#", access: Publish }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: backend }
spec:
  brokerRef: { name: mqtt }
  secretDeletionPolicy: Retain
  listener: mqtt                      # its Secret has the address inside the Kubernetes cluster
  allow: [{ topic: "plant/#" }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBackupSchedule
metadata: { name: nightly }
spec:
  brokerRef: { name: mqtt }
  schedule: "0 3 * * *"
  keep: 7
  destination: { volume: { claimName: backups } }
  encryption: { identity: { name: backup-key } }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: mqtt }
spec:
  replicas: 3
  resources:
    requests: { cpu: 500m, memory: 2Gi }
    limits: { memory: 2Gi }
  persistence: { size: 20Gi }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: worker, namespace: sales }
spec:
  brokerRef: { name: mqtt, namespace: BROKER_NAMESPACE }
  username: sales.worker
  allow: [{ topic: "sales/#" }, { topic: "$share/sales.workers/sales/#", access: Subscribe }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: jobs, namespace: sales }
spec:
  brokerRef: { name: mqtt, namespace: BROKER_NAMESPACE }
  filters: ["sales/#"]
  groups: [{ name: sales.workers, deadLetterQueue: jobs-dead }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: jobs-dead, namespace: sales }
spec:
  brokerRef: { name: mqtt, namespace: BROKER_NAMESPACE }
  deadLetters: true
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttUser
metadata: { name: greedy, namespace: lab }
spec:
  brokerRef: { name: mqtt, namespace: BROKER_NAMESPACE }
  username: lab.greedy
  allow: [{ topic: "#" }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: tiny, namespace: lab }
spec:
  brokerRef: { name: mqtt, namespace: BROKER_NAMESPACE }
  filters: ["+/t"]
  partitions: 1
  messagesMax: 1
  deletionPolicy: Discard
---
# The rest has the new fields of this release, of which the manual has no complete example.
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBroker
metadata: { name: moved }
spec:
  auth:
    storedUsers: true
    movedUsers: [{ from: "auth.sources[backend]", to: auth.stored_users, user: fleet }]
    sources:
    - { name: backend, http: { format: Emqx, login: { url: "https://backend/login" } } }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttQueue
metadata: { name: careless }
spec:
  brokerRef: { name: mqtt }
  filters: ["jobs/#"]
  groups: [{ name: workers, discardRejected: true }]
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: redirected }
spec:
  brokerRef: { name: mqtt }
  from: { filters: ["plant/+/temp"] }
  to:
    http: { url: "https://hooks.example/readings", successStatuses: [303] }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBridge
metadata: { name: lossy }
spec:
  brokerRef: { name: mqtt }
  discardUnstorable: true
  from:
    mqtt: { url: "mqtt://mosquitto:1883", filters: ["sensors/#"] }
---
apiVersion: mqttbroker.dev/v1alpha1
kind: MqttBackup
metadata: { name: readable }
spec:
  brokerRef: { name: mqtt }
  destination: { volume: { claimName: backups } }
  encryption: { none: true }
