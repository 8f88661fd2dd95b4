// Which clients are offline, since when and why.

import { clientLink, parameter } from "../address.js";
import { h, text } from "../dom.js";
import { ago, number, words } from "../format.js";
import { live, read } from "../live.js";
import { badge, card, heading, menu, quiet, search } from "../parts.js";
import { from, list } from "../table.js";

/** @import { Presence } from "../answers.js" */
/** @import { List } from "../table.js" */

const STATES = [["", "Offline"], ["online", "Online"], ["all", "Online and offline"]];

function wanted() {
  const state = parameter("state") || "offline";
  return { state: state === "online" || state === "offline" ? state : undefined, search: parameter("search")?.trim() || undefined };
}

/** @type {List<Presence>} */
const CLIENTS = {
  load: from("presence", "clients", wanted),
  key: (one) => one.client_id,
  empty: () => (wanted().search ? "No client matches." : `No client with presence is ${wanted().state ?? "known"}.`),
  costly: true,
  columns: [
    { name: "Client", cell: (one) => clientLink(one.client_id), by: (one) => one.client_id },
    { name: "State", cell: (one) => badge(one.state === "online" ? "ok" : "warning", words(one.state)), kind: "short", by: (one) => one.state },
    { name: "Since", cell: (one) => ago(one.since_ms), kind: "number", by: (one) => one.since_ms },
    { name: "Reason", cell: (one) => [words(one.reason), one.detail && h("small", {}, text(one.detail, 300))], kind: "long", by: (one) => one.reason },
    { name: "User", cell: (one) => [one.user && text(one.user, 40), h("small", {}, one.address)], kind: "minor", by: (one) => one.user ?? "" },
  ],
};

/** @param {{ online: number, offline: number }} count */
const totals = ({ online, offline }) =>
  quiet(online + offline ? `${number(online)} online, ${number(offline)} offline` : "The setting “presence” records the states of clients.");

export function presencePage() {
  const clients = list(CLIENTS);
  const counts = live(() => read("presence-count"), totals, { costly: true });
  return [
    heading("Presence", "The state of each client, as it is retained on $SYS/presence/CLIENT_ID.",
      menu("state", "State", STATES, clients.restart), search("search", "Search clients", "Client id", clients.restart)),
    card("Clients", counts.element, clients.element),
  ];
}
