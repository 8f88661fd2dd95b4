# Every rule of the resource, with a change or a new resource that it accepts and one that it rejects.
# `before` is there where the rule is about a change; `name` where it is about the name.
- rule: replication.factor is 1, 3 or 5
  accepts: { spec: { image: i, replicas: 3, replication: { factor: 3, shards: 16 } } }
  rejects: { spec: { image: i, replicas: 3, replication: { factor: 2, shards: 16 } } }
  says: replication.factor must be 1, 3 or 5
- rule: replication.factor is not above replicas
  accepts: { spec: { image: i, replicas: 5, replication: { factor: 5, shards: 16 } } }
  rejects: { spec: { image: i, replicas: 4, replication: { factor: 5, shards: 16 } } }
  says: replication.factor is above replicas
- rule: replicas don't fall below replication.factor
  accepts:
    before: { image: i, replicas: 5, replication: { factor: 3, shards: 16 } }
    spec: { image: i, replicas: 3, replication: { factor: 3, shards: 16 } }
  rejects:
    before: { image: i, replicas: 3, replication: { factor: 3, shards: 16 } }
    spec: { image: i, replicas: 1, replication: { factor: 3, shards: 16 } }
  says: replication.factor is above replicas
- rule: a cluster with any replication.factor can be stopped
  accepts:
    before: { image: i, replicas: 5, replication: { factor: 5, shards: 16 } }
    spec: { image: i, replicas: 0, replication: { factor: 5, shards: 16 } }
  rejects:
    before: { image: i, replicas: 0, replication: { factor: 5, shards: 16 } }
    spec: { image: i, replicas: 3, replication: { factor: 5, shards: 16 } }
  says: replication.factor is above replicas
- rule: replication.shards is fixed
  accepts:
    before: { image: i, replicas: 3, replication: { shards: 16 } }
    spec: { image: i, replicas: 5, replication: { shards: 16 } }
  rejects:
    before: { image: i, replicas: 3, replication: { shards: 16 } }
    spec: { image: i, replicas: 3, replication: { shards: 32 } }
  says: replication.shards is fixed
- rule: persistence.size is a positive quantity
  accepts: { spec: { image: i, replicas: 3, persistence: { size: 1.5Gi, deletionPolicy: Retain } } }
  rejects: { spec: { image: i, replicas: 3, persistence: { size: "0", deletionPolicy: Retain } } }
  says: persistence.size must be a positive quantity
- rule: size and class of the volumes can change, below persistence.maxSize
  accepts:
    before: { image: i, replicas: 3, persistence: { size: 2Gi, deletionPolicy: Retain, storageClassName: a } }
    status: { volumeSize: 2Gi }
    spec: { image: i, replicas: 3, persistence: { size: 1Gi, maxSize: 1024Mi, deletionPolicy: Retain, storageClassName: b } }
  rejects: { spec: { image: i, replicas: 3, persistence: { size: 1Gi, maxSize: 1023Mi, deletionPolicy: Retain } } }
  says: persistence.maxSize must be a quantity of at least persistence.size
- rule: persistence.maxSize is a quantity
  accepts: { spec: { image: i, replicas: 3, persistence: { size: 1Gi, maxSize: 1.5Ti, deletionPolicy: Retain } } }
  rejects: { spec: { image: i, replicas: 3, persistence: { size: 1Gi, maxSize: lots, deletionPolicy: Retain } } }
  says: persistence.maxSize must be a quantity
- rule: the name leaves room for the names made from it
  accepts: { name: a234567890123456789012345678901234567890123456789012, spec: { image: i, replicas: 3 } }
  rejects: { name: a2345678901234567890123456789012345678901234567890123, spec: { image: i, replicas: 3 } }
  says: metadata.name has more than 52 characters
- rule: the name can be a Service's
  accepts: { name: a-1, spec: { image: i, replicas: 3 } }
  rejects: { name: 1-a, spec: { image: i, replicas: 3 } }
  says: metadata.name must begin with a letter
- rule: each listener has a port of its own at its Service
  accepts: { spec: { replicas: 3, listeners: [{ name: a, type: mqtt }, { name: b, type: ws, port: 1883, service: {} }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtt }, { name: b, type: ws, port: 1883 }] } }
  says: "listeners: two of them have the same port of the same Service"
- rule: a listener with TLS has a certificate
  accepts: { spec: { replicas: 3, listeners: [{ name: a, type: mqtts, tls: { secretName: certificate } }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtts }] } }
  says: "listeners: those of type mqtts and wss need tls.secretName"
- rule: a listener without TLS has no certificate
  accepts: { spec: { replicas: 3, listeners: [{ name: a, type: wss, tls: { secretName: certificate } }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: ws, tls: { secretName: certificate } }] } }
  says: "listeners: those of type mqtts and wss need tls.secretName"
- rule: client certificates have an authority
  accepts:
    spec:
      replicas: 3
      listeners: [{ name: a, type: mqtts, tls: { secretName: a, clientCA: { secretName: b }, userFrom: CommonName } }]
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtts, tls: { secretName: a, userFrom: CommonName } }] } }
  says: "listeners: tls.clientCertificates and tls.userFrom need tls.clientCA"
- rule: revocation lists need their authority
  accepts:
    spec:
      replicas: 3
      listeners: [{ name: a, type: mqtts, tls: { secretName: a, clientCA: { secretName: b }, revocationLists: { secretNames: [c] } } }]
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtts, tls: { secretName: a, revocationLists: { secretNames: [c] } } }] } }
  says: "listeners: tls.revocationLists need tls.clientCA"
- rule: only browsers have origins
  accepts: { spec: { replicas: 3, listeners: [{ name: a, type: ws, origins: ["https://example.com"] }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtt, origins: ["https://example.com"] }] } }
  says: "listeners: only those of type ws and wss have origins"
- rule: only WebSockets have HTTP proxies
  accepts: { spec: { replicas: 3, listeners: [{ name: a, type: ws, trustedProxies: [10.0.0.5] }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtt, trustedProxies: [10.0.0.5] }] } }
  says: "listeners: only those of type ws and wss have trustedProxies"
- rule: the name of a listener is that of a port
  accepts: { spec: { replicas: 3, listeners: [{ name: a-1, type: mqtt }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a--1, type: mqtt }] } }
  says: "listeners: a name must begin with a letter"
- rule: the name of a listener is free
  accepts: { spec: { replicas: 3, listeners: [{ name: admins, type: mqtt }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: admin, type: mqtt }] } }
  says: "listeners: the names admin, peers and probes are taken"
- rule: the name of a listener's Service is not too long
  accepts:
    name: a2345678901234567890123456789012345678901234567890
    spec: { replicas: 3, listeners: [{ name: a23456789012, type: mqtt, service: {} }] }
  rejects:
    name: a2345678901234567890123456789012345678901234567890
    spec: { replicas: 3, listeners: [{ name: a234567890123, type: mqtt, service: {} }] }
  says: "listeners: the Service of a listener would have a name"
- rule: a port of the nodes has a Service with such ports
  accepts: { spec: { replicas: 3, service: { type: NodePort }, listeners: [{ name: a, type: mqtt, nodePort: 30000 }] } }
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtt, nodePort: 30000 }] } }
  says: "listeners: nodePort needs a Service"
- rule: only traffic from outside has a policy
  accepts: { spec: { replicas: 3, service: { type: NodePort, externalTrafficPolicy: Local } } }
  rejects: { spec: { replicas: 3, service: { externalTrafficPolicy: Local } } }
  says: service.externalTrafficPolicy needs service.type
- rule: only load balancers have a class and let clients in
  accepts: { spec: { replicas: 3, service: { type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8] } } }
  rejects: { spec: { replicas: 3, service: { type: NodePort, loadBalancerClass: fast } } }
  says: service.loadBalancerClass and service.loadBalancerSourceRanges need
- rule: only load balancers have an address of their own
  accepts: { spec: { replicas: 3, service: { type: LoadBalancer, loadBalancerIP: 203.0.113.7, sessionAffinity: ClientIP } } }
  rejects: { spec: { replicas: 3, service: { type: NodePort, loadBalancerIP: 203.0.113.7 } } }
  says: service.loadBalancerIP needs
- rule: the tag is named once
  accepts: { spec: { replicas: 3, image: "registry.example:5000/mqtt-broker", version: 0.1.0 } }
  rejects: { spec: { replicas: 3, image: "registry.example:5000/mqtt-broker:0.1.0", version: 0.1.0 } }
  says: version and image both name a tag or digest
- rule: version is a tag
  accepts: { spec: { replicas: 3, version: v0.1.0-rc.1 } }
  rejects: { spec: { replicas: 3, version: "a b" } }
  says: version must be the tag of an image
- rule: monitoring.interval is a duration
  accepts: { spec: { replicas: 3, monitoring: { interval: 1m30s } } }
  rejects: { spec: { replicas: 3, monitoring: { interval: "often" } } }
  says: monitoring.interval must be a duration
- rule: config sets nothing that the operator does
  accepts: { spec: { replicas: 3, config: {} } }
  rejects: { spec: { replicas: 3, config: { cluster: {} } } }
  says: config can't set node, data_dir
- rule: config has only the moved keys of limits and queues
  accepts: { spec: { replicas: 3, config: { limits: { tcp_keepalive_seconds: 0 }, queues: { consumer_stall_seconds: 5 } } } }
  rejects: { spec: { replicas: 3, config: { limits: { connections_max: 1 } } } }
  says: config can't set node, data_dir
- rule: auth.serviceAccounts needs MqttUsers
  accepts: { spec: { image: i, replicas: 3, auth: { serviceAccounts: {}, allowAnonymous: false } } }
  rejects: { spec: { image: i, replicas: 3, auth: { serviceAccounts: {}, passwords: { secretName: a } } } }
  says: auth.serviceAccounts needs MqttUsers
- rule: provisioning needs stored users
  accepts: { spec: { replicas: 3, auth: { storedUsers: true, provisioning: { tlsSecretName: a } } } }
  rejects: { spec: { replicas: 3, auth: { provisioning: { tlsSecretName: a } } } }
  says: auth.provisioning manages stored users
- rule: devices log in
  accepts: { spec: { replicas: 3, auth: { devices: { allow: [{ topic: of/%u }] }, allowAnonymous: false } } }
  rejects: { spec: { replicas: 3, auth: { devices: {}, allowAnonymous: true } } }
  says: auth.devices is for clients that log in
- rule: the state is in one database
  accepts: { spec: { replicas: 3, storage: { redis: { urlSecret: { name: a } } } } }
  rejects: { spec: { replicas: 3, storage: { redis: { urlSecret: { name: a } }, postgres: { urlSecret: { name: a } } } } }
  says: storage needs one database
- rule: the size of a database is a quantity
  accepts: { spec: { replicas: 3, storage: { size: 20Gi, postgres: { urlSecret: { name: a } } } } }
  rejects: { spec: { replicas: 3, storage: { size: 20 GB, postgres: { urlSecret: { name: a } } } } }
  says: storage.size must be a positive quantity
- rule: a database replaces volumes
  accepts: { spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a } } } } }
  rejects: { spec: { replicas: 3, persistence: { size: 2Gi }, storage: { postgres: { urlSecret: { name: a } } } } }
  says: storage replaces the volumes
- rule: the state moves only where there are copies of it
  accepts:
    before: { replicas: 3 }
    spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a } } } }
  rejects:
    before: { replicas: 1 }
    spec: { replicas: 1, storage: { postgres: { urlSecret: { name: a } } } }
  says: set replicas and replication.factor to 3 or more first
- rule: nor with one copy of everything
  accepts:
    before: { replicas: 3, replication: { factor: 3 }, storage: { postgres: { urlSecret: { name: a } } } }
    spec: { replicas: 3, replication: { factor: 3 } }
  rejects:
    before: { replicas: 3, replication: { factor: 1 }, storage: { postgres: { urlSecret: { name: a } } } }
    spec: { replicas: 3, replication: { factor: 1 } }
  says: set replicas and replication.factor to 3 or more first
- rule: volumes of any class become a database
  accepts:
    before: { replicas: 3, persistence: { size: 2Gi, deletionPolicy: Retain, storageClassName: a } }
    spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a } } } }
    status: { volumeSize: 2Gi }
  rejects: { spec: { replicas: 3, persistence: { maxSize: 2Gi }, storage: { postgres: { urlSecret: { name: a } } } } }
  says: storage replaces the volumes
- rule: the kind of database is fixed
  accepts:
    before: { replicas: 3, storage: { redis: { urlSecret: { name: a } } } }
    spec: { replicas: 3, storage: { redis: { urlSecret: { name: a, key: b } } } }
  rejects:
    before: { replicas: 3, storage: { redis: { urlSecret: { name: a } } } }
    spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a } } } }
  says: storage can't change to another kind of database
- rule: the schema is fixed
  accepts:
    before: { replicas: 3, storage: { postgres: { urlSecret: { name: a }, schema: a } } }
    spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a }, schema: a, acceptWeaker: true } } }
  rejects:
    before: { replicas: 3, storage: { postgres: { urlSecret: { name: a }, schema: a } } }
    spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a } } } }
  says: "storage: schema can't change"
- rule: the schema is a plain name
  accepts: { spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a }, schema: mqtt_1 } } } }
  rejects: { spec: { replicas: 3, storage: { postgres: { urlSecret: { name: a }, schema: mqtt-1 } } } }
  says: "storage: schema must hold only"
- rule: the keys of an issuer are in one place
  accepts: { spec: { replicas: 3, auth: { jwt: [{ issuer: a, audience: [b], jwksSecret: { name: c } }] } } }
  rejects: { spec: { replicas: 3, auth: { jwt: [{ issuer: a, audience: [b] }] } } }
  says: "auth.jwt: the public keys of the issuer must be in one place"
- rule: the keys of an issuer come safely
  accepts: { spec: { replicas: 3, auth: { jwt: [{ issuer: a, audience: [b], jwksUrl: "https://c" }] } } }
  rejects: { spec: { replicas: 3, auth: { jwt: [{ issuer: a, audience: [b], jwksUrl: "http://c" }] } } }
  says: "auth.jwt: jwksUrl must begin with https://"
- rule: passwords are sent to a server safely
  accepts: { spec: { replicas: 3, auth: { http: { url: "https://c" } } } }
  rejects: { spec: { replicas: 3, auth: { http: { url: "http://c" } } } }
  says: "auth.http: url must begin with https://"
- rule: plain HTTP needs a setting
  accepts: { spec: { auth: { http: { url: "http://c", allowPlainHttp: true } } } }
  rejects: { spec: { auth: { http: { url: "http://c", allowPlainHttp: false } } } }
  says: "unless allowPlainHttp is set"
- rule: an issuer is named or waived
  accepts: { spec: { auth: { jwt: [{ anyIssuer: true, audience: [b], secret: { secretName: a, key: b } }] } } }
  rejects: { spec: { auth: { jwt: [{ audience: [b], secret: { secretName: a, key: b } }] } } }
  says: "set either issuer or anyIssuer"
- rule: an audience is named or waived
  accepts: { spec: { auth: { jwt: [{ issuer: a, anyAudience: true, secret: { secretName: a, key: b } }] } } }
  rejects: { spec: { auth: { jwt: [{ issuer: a, secret: { secretName: a, key: b } }] } } }
  says: "set either audience or anyAudience"
- rule: a source has one kind
  accepts: { spec: { auth: { sources: [{ name: a, passwordFile: {} }] } } }
  rejects: { spec: { auth: { sources: [{ name: a, passwordFile: {}, rules: [] }] } } }
  says: "auth.sources: each needs exactly one of"
- rule: each source has a name of its own
  accepts: { spec: { auth: { sources: [{ name: a, rules: [] }, { name: b, rules: [] }] } } }
  rejects: { spec: { auth: { sources: [{ name: a, rules: [] }, { name: a, rules: [] }] } } }
  says: "auth.sources: two of them have the same name"
- rule: a server is asked something
  accepts: { spec: { auth: { sources: [{ name: a, http: { format: Emqx, login: { url: "https://a" } } }] } } }
  rejects: { spec: { auth: { sources: [{ name: a, http: { format: Emqx, checkRead: true } }] } } }
  says: "auth.sources: http needs a request"
- rule: a client certificate has its key
  accepts: { spec: { auth: { sources: [{ name: a, http: { format: Emqx, login: { url: "https://a" }, cert: { secretName: a, key: b }, key: { secretName: a, key: b } } }] } } }
  rejects: { spec: { auth: { sources: [{ name: a, http: { format: Emqx, login: { url: "https://a" }, cert: { secretName: a, key: b } } }] } } }
  says: "needs both cert and key"
- rule: the database of a source has one address
  accepts: { spec: { auth: { sources: [{ name: a, postgres: { format: Emqx, loginQuery: q, urlFrom: { secretName: a, key: b } } }] } } }
  rejects: { spec: { auth: { sources: [{ name: a, postgres: { format: Emqx, loginQuery: q } }] } } }
  says: "postgres needs either url or urlFrom"
- rule: names are for a certificate that an issuer makes
  accepts:
    spec:
      replicas: 3
      listeners: [{ name: a, type: mqtts, tls: { secretName: a, issuerRef: { name: b }, dnsNames: [c] } }]
  rejects: { spec: { replicas: 3, listeners: [{ name: a, type: mqtts, tls: { secretName: a, dnsNames: [c] } }] } }
  says: "listeners: tls.dnsNames are for the certificate"
- rule: a class of queues has a pattern
  accepts: { spec: { replicas: 3, queues: { classes: [{ name: a, clientId: "c*" }] } } }
  rejects: { spec: { replicas: 3, queues: { classes: [{ name: a }] } } }
  says: "queues.classes: a class needs a pattern"
- rule: the name of a class of queues is plain
  accepts: { spec: { replicas: 3, queues: { classes: [{ name: a-1, user: u }] } } }
  rejects: { spec: { replicas: 3, queues: { classes: [{ name: "a 1", user: u }] } } }
  says: "queues.classes: a name must hold only"
- rule: classes of queues have different names
  accepts: { spec: { replicas: 3, queues: { classes: [{ name: a, user: u }, { name: b, user: v }] } } }
  rejects: { spec: { replicas: 3, queues: { classes: [{ name: a, user: u }, { name: a, user: v }] } } }
  says: "queues.classes: two of them have the same name"
