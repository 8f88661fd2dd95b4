// MQTT.js. ../libraries.py describes arguments, input and output; the last argument is the protocol level.
const readline = require("node:readline");
const mqtt = require("mqtt");

const [port, name] = process.argv.slice(2);
const [qos, protocolVersion] = process.argv.slice(4).map(Number);
const topic = `libraries/${name}`;

function connect(role) {
  const options = { clientId: `${name}-${role}`, protocolVersion, clean: false, properties: { sessionExpiryInterval: 3600 } };
  return mqtt.connect(`mqtt://127.0.0.1:${port}`, options).on("error", (error) => console.error(`${role}: ${error.message}`));
}

const publisher = connect("publisher");
const subscriber = connect("subscriber");
subscriber.on("message", (_topic, payload) => console.log(`received ${payload}`));
subscriber.on("connect", () => {
  subscriber.subscribe(topic, { qos }, (error) => (error ? console.error(error.message) : console.log("subscribed")));
});

readline.createInterface({ input: process.stdin }).on("line", (number) => {
  const report = (error) => (error ? console.error(`${number}: ${error.message}`) : console.log(`sent ${number}`));
  publisher.publish(topic, number, { qos }, report);
});
