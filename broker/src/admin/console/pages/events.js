// What has happened to the cluster.

import { parameter, remember } from "../address.js";
import { h, text } from "../dom.js";
import { ago, date, number, words } from "../format.js";
import { badge, button, card, heading, menu, quiet } from "../parts.js";
import { from, list } from "../table.js";

/** @import { ClusterEvent } from "../answers.js" */

const PERIODS = [["", "Last 24 hours"], ["21600", "Last 6 hours"], ["3600", "Last hour"], ["900", "Last 15 minutes"]];
const SEVERITIES = ["info", "warning", "critical"];

/**
 * @param {boolean} isBrief
 * @returns {import("../table.js").List<ClusterEvent>}
 */
export function eventList(isBrief) {
  const what = (/** @type {ClusterEvent} */ event) => [text(event.what, isBrief ? 120 : 600), event.times > 1 && quiet(` (${number(event.times)} times)`)];
  const severity = (/** @type {ClusterEvent} */ event) => badge(event.severity, words(event.severity));
  return {
    load: from("events", "events", () => (isBrief ? {} : { seconds: parameter("seconds") ?? 86_400, kind: parameter("kind") })),
    key: (event) => JSON.stringify([event.node, event.kind, event.what]),
    empty: () => "Nothing has happened in this period.",
    columns: isBrief ? [
      { name: "Event", cell: what },
      { name: "Severity", cell: severity, kind: "short" },
      { name: "When", cell: (event) => ago(event.at_ms), kind: "number" },
    ] : [
      { name: "Time", cell: (event) => date(event.at_ms), kind: "short", by: (event) => event.at_ms },
      { name: "Severity", cell: severity, kind: "short", by: (event) => -SEVERITIES.indexOf(event.severity) },
      { name: "Event", cell: what, kind: "long" },
      { name: "Kind", cell: (event) => h("a", { href: `#events?kind=${encodeURIComponent(event.kind)}` }, words(event.kind)), kind: "short", by: (event) => event.kind },
      { name: "Seen by", cell: (event) => event.node, kind: "short", by: (event) => event.node },
    ],
  };
}

export function eventsPage() {
  const events = list(eventList(false));
  const kind = parameter("kind");
  const all = button("Show all kinds", () => {
    remember("kind", undefined);
    all.remove();
    events.restart();
  });
  return [
    heading("Events", "Lost nodes, reloads, dropped messages and what administrators did. Each node keeps its events in memory."),
    card("Events", h("div", { class: "actions" }, kind && all, menu("seconds", "Period", PERIODS, events.restart)), events.element),
  ];
}
