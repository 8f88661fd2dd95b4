# Three nodes on one host. docs/src/operating/without-kubernetes.md says how to start them.
name: mqtt

x-node: &node
  image: &image ${MQTT_IMAGE:-mqtt-broker}
  depends_on:
    setup: { condition: service_completed_successfully }
  restart: unless-stopped
  # After SIGTERM the broker hands over its shards and clients, for up to 25 seconds.
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  command: [--config, /etc/mqtt-broker/broker.yaml]
  configs:
    - { source: broker, target: /etc/mqtt-broker/broker.yaml }

services:
  # Writes certificates and users as the image's user, so that the nodes can read them. Existing files are kept.
  setup:
    image: *image
    command: [certificates, --dir, /var/lib/mqtt-broker, mqtt-1, mqtt-2, mqtt-3]
    network_mode: none
    volumes: ["credentials:/var/lib/mqtt-broker"]

  mqtt-1:
    <<: *node
    environment: { MQTT_BROKER_NODE_NAME: mqtt-1, MQTT_BROKER_ADVERTISE: "mqtt-1:7883" }
    ports: ["127.0.0.1:1883:1883"]
    volumes: ["data-1:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

  mqtt-2:
    <<: *node
    environment: { MQTT_BROKER_NODE_NAME: mqtt-2, MQTT_BROKER_ADVERTISE: "mqtt-2:7883" }
    ports: ["127.0.0.1:1884:1883"]
    volumes: ["data-2:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

  mqtt-3:
    <<: *node
    environment: { MQTT_BROKER_NODE_NAME: mqtt-3, MQTT_BROKER_ADVERTISE: "mqtt-3:7883" }
    ports: ["127.0.0.1:1885:1883"]
    volumes: ["data-3:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

configs:
  broker: { file: ./compose-broker.yaml }

volumes:
  credentials:
  data-1:
  data-2:
  data-3:
