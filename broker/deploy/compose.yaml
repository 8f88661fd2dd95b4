# Three nodes on one host, and with `--profile bridge` a bridge into PostgreSQL. docs/src/operating/without-kubernetes.md says how to start them.
name: mqtt

x-token: &token
  # Without a token, the console refuses every request from outside its container.
  MQTT_BROKER_ADMIN_TOKEN: ${MQTT_ADMIN_TOKEN:-}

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
  healthcheck:
    test: [CMD, mqtt-broker, ctl, --config, /etc/mqtt-broker/broker.yaml, status]
    interval: 10s
    timeout: 10s
    start_period: 60s

services:
  # Writes certificates and users as the image's user, so that the nodes can read them. Existing files are kept.
  setup:
    image: *image
    command: [certificates, --dir, /var/lib/mqtt-broker, mqtt-1, mqtt-2, mqtt-3]
    network_mode: none
    volumes: ["credentials:/var/lib/mqtt-broker"]

  mqtt-1:
    <<: *node
    environment: { <<: *token, MQTT_BROKER_NODE_NAME: mqtt-1, MQTT_BROKER_ADVERTISE: "mqtt-1:7883" }
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:2883:8080"]
    volumes: ["data-1:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

  mqtt-2:
    <<: *node
    environment: { <<: *token, MQTT_BROKER_NODE_NAME: mqtt-2, MQTT_BROKER_ADVERTISE: "mqtt-2:7883" }
    ports: ["127.0.0.1:1884:1883", "127.0.0.1:2884:8080"]
    volumes: ["data-2:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

  mqtt-3:
    <<: *node
    environment: { <<: *token, MQTT_BROKER_NODE_NAME: mqtt-3, MQTT_BROKER_ADVERTISE: "mqtt-3:7883" }
    ports: ["127.0.0.1:1885:1883", "127.0.0.1:2885:8080"]
    volumes: ["data-3:/var/lib/mqtt-broker", "credentials:/run/credentials:ro"]

  # Declares the queue for the messages that cannot become rows, and ends.
  dead-letters: &declaration
    profiles: [bridge]
    image: *image
    depends_on:
      mqtt-1: { condition: service_healthy }
    network_mode: service:mqtt-1
    environment: *token
    command: [ctl, --admin, "127.0.0.1:8080", queue, declare, failed, --dead-letters]

  # Declares the queue that the bridge reads, and ends.
  queue:
    <<: *declaration
    depends_on:
      dead-letters: { condition: service_completed_successfully }
    command: [ctl, --admin, "127.0.0.1:8080", queue, declare, readings, --filter, "plant/#", --group, sql, --dead-letter-queue, failed]

  postgres:
    profiles: [bridge]
    image: postgres:17
    restart: unless-stopped
    environment: { POSTGRES_PASSWORD_FILE: /run/secrets/password }
    secrets: [password]
    volumes: ["postgres:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, postgres]
      interval: 5s

  bridge:
    profiles: [bridge]
    image: *image
    depends_on:
      queue: { condition: service_completed_successfully }
      postgres: { condition: service_healthy }
    restart: unless-stopped
    cap_drop: [ALL]
    entrypoint: [mqtt-bridge, --config, /etc/mqtt-broker/bridge.yaml]
    configs:
      - { source: bridge, target: /etc/mqtt-broker/bridge.yaml }
    secrets: [password]
    healthcheck:
      test: [CMD, mqtt-bridge, --config, /etc/mqtt-broker/bridge.yaml, --check]
      interval: 30s
      timeout: 20s

configs:
  broker: { file: ./compose-broker.yaml }
  bridge: { file: ./compose-bridge.yaml }

secrets:
  password: { environment: MQTT_PASSWORD }

volumes:
  credentials:
  data-1:
  data-2:
  data-3:
  postgres:
