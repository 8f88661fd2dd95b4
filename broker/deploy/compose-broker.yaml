# The configuration of all nodes in compose.yaml, which gives each its name and its advertised address.
data_dir: /var/lib/mqtt-broker
listeners:
  - url: mqtt://0.0.0.0:1883
auth:
  password_file: /run/credentials/users
  # Every user may use every topic. To restrict them, name an acl_file instead.
  no_match: allow
admin:
  listen: 0.0.0.0:8080
cluster:
  listen: 0.0.0.0:7883
  peers: ["mqtt-1:7883", "mqtt-2:7883", "mqtt-3:7883"]
  bootstrap: mqtt-1
  tls:
    ca_file: /run/credentials/ca.crt
    cert_file: /run/credentials/%n.crt
    key_file: /run/credentials/%n.key
    names: ["%n"]
