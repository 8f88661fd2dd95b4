# The bridge in compose.yaml. Without `columns`, it creates the table `readings`, with a row for each whole message.
broker:
  url: ["mqtt://mqtt-1:1883", "mqtt://mqtt-2:1883", "mqtt://mqtt-3:1883"]
  user: alice
  passwordFile: /run/secrets/password
from: { queue: readings, group: sql }
to:
  postgres:
    url: postgres://postgres@postgres/postgres
    passwordFile: /run/secrets/password
