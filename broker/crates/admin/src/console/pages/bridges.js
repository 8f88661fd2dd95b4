// Bridges, which write the messages of a queue to another system, or publish those of another system. The latter have no queue.

import { address } from "../address.js";
import { h, text } from "../dom.js";
import { ago, duration, number } from "../format.js";
import { consumerBadge } from "../health.js";
import { read } from "../live.js";
import { badge, card, heading, quiet } from "../parts.js";
import { list } from "../table.js";

/** @import { Figure, Finding } from "../answers.js" */
/** @import { List } from "../table.js" */

/**
 * @typedef {{ name: string, queue: string, group: string, target: string, state: string, error: string | null,
 *   last_error: string | null, last_error_at_ms: Figure, backlog: Figure, oldest_age_seconds: Figure, written: Figure,
 *   filtered: Figure, rejected: Figure, finding: Finding | null }} Bridge
 */

/** @param {Bridge} bridge */
export function bridgeState({ state, finding }) {
  if (state === "running") return finding && finding.kind !== "bridge_down" ? consumerBadge(finding) : badge("ok", "Running");
  if (state === "starting") return badge("info", "Starting");
  if (state === "waiting") return badge("warning", "Waiting");
  if (state === "gap") return badge("critical", "Stopped at a gap");
  return state === "stopped" ? badge("critical", "Stopped") : badge("unknown", "Unknown");
}

/** @param {Bridge} bridge */
function queue({ queue: name }) {
  return name ? h("a", { href: address("message-queue", { name }) }, text(name)) : quiet("inbound");
}

/** @param {Bridge} bridge */
function lastError({ error, last_error, last_error_at_ms }) {
  if (error) return h("span", { class: "bad" }, text(error, 600));
  return last_error && [text(last_error, 600), h("small", {}, ago(last_error_at_ms))];
}

export async function loadBridges() {
  /** @type {{ bridges: Bridge[], omitted: string[] }} */
  const { bridges, omitted } = await read("bridges");
  return { rows: bridges, missing: omitted.map((prefix) => `some of the bridges ${prefix}*`) };
}

/** @type {List<Bridge>} */
const BRIDGES = {
  load: loadBridges,
  key: (bridge) => bridge.name,
  empty: () => "No bridge has reported. Start one with mqtt-bridge --config FILE.",
  columns: [
    { name: "Bridge", cell: ({ name, target }) => [text(name), h("small", {}, text(target))], kind: "wide", by: (bridge) => bridge.name },
    { name: "State", cell: bridgeState, kind: "short" },
    { name: "Queue", cell: queue, kind: "short" },
    { name: "Backlog", cell: (bridge) => (bridge.queue ? number(bridge.backlog) : ""), kind: "number", by: (bridge) => bridge.backlog ?? -1 },
    { name: "Oldest", cell: ({ oldest_age_seconds: seconds }) => (seconds === null ? "" : duration(seconds)), kind: "number" },
    { name: "Written", cell: (bridge) => number(bridge.written), kind: "number" },
    { name: "Filtered", cell: (bridge) => number(bridge.filtered), kind: "number" },
    { name: "Rejected", cell: (bridge) => number(bridge.rejected), kind: "number" },
    { name: "Last error", cell: lastError, kind: "long" },
  ],
};

export const bridgesPage = () => [
  heading("Bridges", "Programs that carry messages between this broker and PostgreSQL, Kafka, HTTP servers or other brokers. The counts begin with the start of each."),
  card("Bridges", null, list(BRIDGES).element),
];
