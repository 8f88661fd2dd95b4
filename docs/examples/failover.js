// @ts-check
// node failover.js HOST PORT CLIENT_ID: publishes each line of its input and prints what it receives.
const readline = require("node:readline");
const mqtt = require("mqtt");

const [host, port, clientId] = process.argv.slice(2);
const topic = `examples/${clientId}`;

/** @type {import("mqtt").IClientOptions} */
const options = {
  clientId,
  clean: false,
  keepalive: 10,
  reconnectPeriod: 1000,
  // Without this, one refused CONNECT during a failover ends the client for good.
  reconnectOnConnackError: true,
  // The handler below subscribes, and sees the result.
  resubscribe: false,
};
const client = mqtt.connect(`mqtt://${host}:${port}`, options);

client.on("connect", () => {
  client.subscribe(topic, { qos: 1 }, (error) => console.log(error ? "subscription refused" : "subscribed"));
});
client.on("message", (_topic, payload) => console.log(`received ${payload}`));
client.on("error", (error) => console.error(error.message));

readline
  .createInterface({ input: process.stdin })
  // MQTT.js keeps the message until PUBACK, also while it is disconnected.
  .on("line", (line) => client.publish(topic, line, { qos: 1 }))
  .on("close", () => client.end());
