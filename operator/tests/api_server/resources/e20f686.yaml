# Resources of release e20f686, from e2e/releases/record. Never edit them.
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
      loadBalancerSourceRanges: [203.0.113.0/24]
      ipFamilyPolicy: PreferDualStack
      ipFamilies: [IPv6]
      trafficDistribution: PreferClose
  - {name: ws, type: ws, port: 80, allowAnonymous: true, origins: ['https://example.com']}
  - {name: wss, type: wss, port: 443, tls: {secretName: certificate}, proxyProtocol: {from: [10.0.0.0/8]}}
  - {name: wss-2, type: wss, port: 444, tls: {secretName: certificate}, proxyProtocol: {from: [192.0.2.1]}}
  service: {type: LoadBalancer, annotations: {example.com/pool: a}}
  auth:
    passwords: {secretName: users}
    acls: {secretName: users, key: rights}
    jwt:
    - issuer: https://login.example.com/
      audience: [mqtt]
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
  replication: {factor: 5, shards: 32, repairAfterSeconds: 60}
  persistence: {size: 10Gi, storageClassName: fast, deletionPolicy: Delete}
  resources: {requests: {cpu: 2, memory: 1Gi}, limits: {memory: 2Gi}}
  limits: {connectionsMax: 1000, memoryBytes: 1000000000}
  queues:
    overflow: Refuse
    messagesMax: 1000
    classes: [{name: meters, user: plant, clientId: 'meter-*', overflow: DropOldest, messagesMax: 10, bytesMax: 4096}]
    perShard: {sessionsMax: 4000000}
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
kind: MqttBroker
metadata: { name: mqtt }
spec: { replicas: 3 }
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
