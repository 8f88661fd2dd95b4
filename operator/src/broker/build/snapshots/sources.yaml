apiVersion: v1
kind: ConfigMap
data:
  cluster-size: |
    3
  config.yaml: |
    admin:
      listen: 0.0.0.0:8080
      probe_listen: 0.0.0.0:8081
      token_file: /etc/mqtt-broker/admin/token
    auth:
      acl_file: /etc/mqtt-broker/users/acls
      client_id: any
      denied_will: drop
      disconnect_on_denial: true
      http:
        allow_plain_http: true
        url: http://accounts/
      jwt:
      - allow_plain_http: true
        any_audience: true
        issuer: a
        jwks_url: http://keys/
      - audience:
        - mqtt
        issuer: b
        public_key_file: /etc/mqtt-broker/secrets/public-key/pem
        publish_claim: publ
        subscribe_claim: subs
      moved_users:
      - from: auth.password_file
        to: backend
        user: fleet
      no_match: deny
      password_file: /etc/mqtt-broker/users/passwords
      sources:
      - http:
          allow_plain_http: true
          ca_file: /etc/mqtt-broker/secrets/ca/ca.crt
          cert_file: /etc/mqtt-broker/secrets/client/tls.crt
          check_read: true
          format: go_auth_json
          header_files:
            Authorization: /etc/mqtt-broker/secrets/header/value
          headers:
            X-Client: ${clientid}
          key_file: /etc/mqtt-broker/secrets/client/tls.key
          login:
            encoding: json
            field_files:
              apiKey: /etc/mqtt-broker/secrets/field/value
            fields:
              More:
                count: 1
                format: KeptAsIs
              userName: ${username}
            method: put
            url: https://backend/login
          superuser:
            method: get
            url: http://backend/admins/${username}
          topics:
            encoding: form
            fields:
              acc: ${acc}
            url: https://backend/acl
        known_seconds: 600
        login_cache_seconds: 5
        name: backend
        on_deny: continue
        requests_max: 16
        timeout_ms: 1000
        topic_cache_seconds: 10
        without_answer: allow_known
      - name: emqx
        postgres:
          ca_file: /etc/mqtt-broker/secrets/db/ca.crt
          format: emqx
          login_query: SELECT password_hash, salt FROM users WHERE name = ${username}
          password_file: /etc/mqtt-broker/secrets/db/password
          password_hash:
            algorithm: pbkdf2
            function: sha512
            iterations: 1000
            salt_position: suffix
          url: postgres://mqtt@db/accounts
      - name: go-auth
        postgres:
          format: go_auth
          login_query: SELECT hash FROM users WHERE name = $1
          password_hash:
            salt_encoding: utf8
          superuser_query: SELECT count(*) FROM admins WHERE name = $1
          topics_query: SELECT topic FROM acls WHERE name = $1 AND rw = $2
          url_file: /etc/mqtt-broker/secrets/db/uri
      - jwt:
          acl_claim: acl
          algorithms:
          - HS384
          any_audience: true
          any_issuer: true
          claims:
            deviceId: ${clientid}
          disconnect_at_expiry: false
          require_expiry: false
          secret_base64: true
          secret_file: /etc/mqtt-broker/secrets/hmac/value
          token_from: username
          user_from: connect
        name: tokens
      - name: files
        password_file: {}
      - name: acl
        rules:
        - action: publish
          client_attrs:
            teamName: Red
          clientid: no
          clientid_re: o$
          ipaddr:
          - 10.0.0.0/8
          permission: allow
          qos:
          - 0
          - 1
          retain: false
          topics:
          - a/${username}/#
          - 'eq #'
          username: Ann
          username_re: ^A
        - action: all
          permission: deny
      unverified_user_names: true
    cluster:
      listen: 0.0.0.0:7883
      peers:
      - dns://mqtt-peers.ns.svc.cluster.local:7883
      tls:
        ca_file: /etc/mqtt-broker/peer-tls/ca.crt
        cert_file: /etc/mqtt-broker/peer-tls/%n.crt
        key_file: /etc/mqtt-broker/peer.key
    data_dir: /var/lib/mqtt-broker
    listeners:
    - allow_anonymous: false
      url: mqtt://0.0.0.0:1883
    presence:
      emqx_events: true
      enabled: true
    replication:
      shards: 16
  storage-size: |
    1073741824
metadata:
  labels:
    app.kubernetes.io/instance: mqtt
    app.kubernetes.io/managed-by: mqtt-operator
    app.kubernetes.io/name: mqtt-broker
    mqttbroker.dev/broker: mqtt
  name: mqtt-config
  namespace: ns
  ownerReferences:
  - apiVersion: mqttbroker.dev/v1alpha1
    blockOwnerDeletion: true
    controller: true
    kind: MqttBroker
    name: mqtt
    uid: uid-mqtt
