// Node-RED's stock MQTT nodes. ../libraries.py describes arguments, input and output; the last argument is the protocol level.
// A second input has a filter that overlaps the first one's, and prints `overlapped LINE`.
const fs = require("node:fs");
const path = require("node:path");
const readline = require("node:readline");
const RED = require("node-red");

const [port, name, qos, protocolVersion] = process.argv.slice(2);
const topic = `libraries/${name}`;

function connection(role) {
  const session = { clientid: `${name}-${role}`, cleansession: false, sessionExpiry: "3600" };
  return { id: role, type: "mqtt-broker", broker: "127.0.0.1", port, protocolVersion, ...session };
}

// A node that is wired to a function, which prints its messages after `word`.
function printed(word, node) {
  const func = `global.get("print")("${word}", msg.payload);`;
  return [
    { id: word, wires: [[`print-${word}`]], ...node },
    { id: `print-${word}`, type: "function", func, outputs: 0, wires: [] },
  ];
}

const nodes = [
  { id: "output", type: "mqtt out", broker: "publisher", topic, qos, wires: [] },
  ...printed("sent", { type: "complete", scope: ["output"] }),
  ...printed("received", { type: "mqtt in", broker: "subscriber", topic, qos, datatype: "utf8" }),
  ...printed("overlapped", { type: "mqtt in", broker: "subscriber", topic: `${topic}/#`, qos, datatype: "utf8" }),
].map((node) => ({ z: "flow", ...node }));
const flows = [{ id: "flow", type: "tab" }, connection("publisher"), connection("subscriber"), ...nodes];
const userDir = path.resolve(name);
fs.mkdirSync(userDir, { recursive: true });
fs.writeFileSync(path.join(userDir, "flows.json"), JSON.stringify(flows));

// It gets no HTTP server, so it has no editor and listens nowhere.
RED.init({
  userDir,
  flowFile: "flows.json",
  credentialSecret: false,
  httpAdminRoot: false,
  httpNodeRoot: false,
  telemetry: { enabled: false, updateNotification: false },
  externalModules: { autoInstall: false, palette: { allowInstall: false }, modules: { allowInstall: false } },
  nodesIncludes: ["10-function.js", "10-mqtt.js", "24-complete.js"],
  functionGlobalContext: { print: console.log },
  logging: { console: { level: "off" }, errors: { level: "info", handler: () => (entry) => console.error(entry.msg) } },
});

RED.events.once("flows:started", () => {
  // The nodes do not tell when their subscriptions are acknowledged, so this counts the SUBACKs of their MQTT.js.
  let acknowledged = 0;
  RED.nodes.getNode("subscriber").client.on("packetreceive", (packet) => {
    if (packet.cmd === "suback" && ++acknowledged === 2) console.log("subscribed");
  });
  readline.createInterface({ input: process.stdin }).on("line", (payload) => RED.nodes.getNode("output").receive({ payload }));
});
RED.start();
