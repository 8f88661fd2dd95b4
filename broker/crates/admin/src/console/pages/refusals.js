// What clients were refused, and why.

import { clientLink, parameter } from "../address.js";
import { h, text } from "../dom.js";
import { ago, number, words } from "../format.js";
import { badge, card, heading, search } from "../parts.js";
import { from, list } from "../table.js";

const EVENTS = new Map([
  ["refused", "Connect refused"], ["taken_over", "Taken over"], ["disconnected", "Disconnected"], ["publish_denied", "Publish denied"],
  ["subscribe_denied", "Subscribe denied"], ["limit_reached", "Limit reached"],
]);

/** @returns {import("../table.js").List<import("../answers.js").Refusal>} */
export const refusalList = () => ({
  load: from("refusals", "refusals", () => ({ search: parameter("search")?.trim() || undefined })),
  key: (one) => JSON.stringify([one.client_id, one.event, one.why, one.topic, one.address]),
  empty: () => (parameter("search") ? "No refusal matches." : "No refusal is remembered."),
  columns: [
    { name: "Client", cell: (one) => clientLink(one.client_id), by: (one) => one.client_id },
    { name: "Event", cell: (one) => badge("unknown", EVENTS.get(one.event) ?? words(one.event)), kind: "short", by: (one) => one.event },
    { name: "Reason", cell: (one) => [text(one.why, 300), one.topic && h("small", {}, text(one.topic))], kind: "long", by: (one) => one.why },
    { name: "User", cell: (one) => one.user && text(one.user, 24), kind: "short", by: (one) => one.user },
    { name: "Address", cell: (one) => one.address, kind: "short minor", by: (one) => one.address ?? "" },
    { name: "Node", cell: (one) => one.nodes?.join(", ") ?? one.node, kind: "short minor", by: (one) => one.node },
    { name: "Times", cell: (one) => number(one.times), kind: "number", by: (one) => one.times },
    { name: "Last", cell: (one) => ago(one.at_ms), kind: "number", by: (one) => one.at_ms },
  ],
});

export function refusalsPage() {
  const refusals = list(refusalList());
  return [
    heading("Refusals", "Refused connections, denied packets and clients that were thrown out, on all nodes.",
      search("search", "Search refusals", "Client id, user or address", refusals.restart)),
    card("Recent refusals", null, refusals.element),
  ];
}
