// The queues of persistent sessions.

import { parameter, queueLink } from "../address.js";
import { confirm, failure, openDialog } from "../dialog.js";
import { h, show, text } from "../dom.js";
import { ago, count, duration, number, rate, size, until } from "../format.js";
import { total } from "../health.js";
import { live, read, Slopes } from "../live.js";
import { badge, button, card, field, form, heading, input, note, quiet, search, select } from "../parts.js";
import { ask } from "../requests.js";
import { from, list, table } from "../table.js";

/** @import { Cluster, Known, Session, Suspension } from "../answers.js" */
/** @import { Child } from "../dom.js" */
/** @typedef {{ messages_max: number, bytes_max: number, per_shard: { queue_bytes_max: number } }} Policy */
/** @typedef {{ count: number, queued_messages: number, examples: string[], as_of: number }} Absent */

const UNITS = [["86400", "days"], ["3600", "hours"], ["60", "minutes"]];
const SUSPENSIONS_SHOWN = 10;
const NEVER_SECONDS = 0xffff_ffff;
/** The value of a limit that stands for the disk. */
const UNLIMITED = 1e15;

/**
 * Why there is no session, if that is because its shard has not answered. No other answer is needed for it.
 * @param {Known} known
 */
export const unknownSession = ({ missing }) => missing.some((name) => name.startsWith("shard ")) && "Unknown: the shard of this session does not answer.";

/** @param {Session} session */
export function sessionState({ connected, waits_for, queued_messages, suspension }) {
  if (suspension) return badge("warning", connected ? "Suspended" : "Suspended, client offline");
  if (!connected) return badge(queued_messages ? "warning" : "unknown", "Client offline");
  if (waits_for === "acknowledgements") return badge("info", "Awaiting acknowledgements");
  return badge("ok", waits_for === "delivery" ? "Delivering" : "Connected");
}

/** @param {Session} session */
export function sessionExpiry({ expires_at_ms, session_expiry_seconds: seconds }) {
  if (expires_at_ms) return ["Expires ", until(expires_at_ms)];
  return seconds === NEVER_SECONDS ? "Never expires" : `Expires ${duration(seconds)} after a disconnect`;
}

/** @param {Suspension} suspension */
function suspensionEnd({ ends_at_ms, connected, stopped }) {
  if (stopped) return "has stopped";
  return ["stops ", ends_at_ms <= Date.now() && !connected ? "at the next CONNECT, if still denied" : until(ends_at_ms)];
}

/** @param {Session} session */
const suspended = ({ suspension: oldest, suspended_subscriptions: all }) => oldest && [
  text(oldest.filter, 300), all > 1 && ` and ${count(all - 1, "more subscription")}`,
  h("small", {}, oldest.user ? ["User ", text(oldest.user, 200)] : "Anonymous", ": ", text(oldest.why, 300)),
  h("small", {}, count(oldest.withheld_messages ?? 0, "message"), " set aside. Collecting ", suspensionEnd(oldest)),
];

/**
 * @param {Session} session
 * @returns {[string, Child][]}
 */
export const sessionFacts = (session) => [
  ["State", sessionState(session)],
  ["Suspended", suspended(session)],
  ["Queued", `${count(session.queued_messages, "message")}, ${size(session.queued_bytes)}`],
  ["Oldest message", ago(session.oldest_message_at_ms)],
  ["Dropped", session.dropped_messages > 0 && h("span", { class: "bad" }, count(session.dropped_messages, "message"))],
  ["Queue class", session.queue_class && text(session.queue_class)],
  ["Session", sessionExpiry(session)],
];

export function queuesPage() {
  const growth = new Slopes();
  /** @type {import("../table.js").List<Session>["load"]} */
  const load = from("sessions", "sessions", () => ({ search: parameter("search")?.trim() || undefined }));
  const trend = (/** @type {Session} */ session) => {
    const slope = growth.perSecond(session.client_id);
    if (!slope) return quiet(slope === null ? "…" : "steady");
    return h("span", { class: slope > 0 ? "rising" : "" }, `${slope > 0 ? "+" : "−"}${rate(Math.abs(slope))}/s`);
  };
  const queues = list({
    load: async (query) => {
      const page = await load(query);
      growth.note(page.rows.map((session) => [session.client_id, session.queued_messages, Date.now()]));
      return page;
    },
    key: (session) => session.client_id,
    empty: () => (parameter("search") ? "No persistent session matches." : "There is no persistent session."),
    sort: "queued_messages",
    costly: true,
    columns: [
      { name: "Client", cell: (session) => queueLink(session.client_id), sort: "client_id" },
      { name: "State", cell: sessionState, kind: "short" },
      { name: "Queued", cell: (session) => number(session.queued_messages), kind: "number", sort: "queued_messages" },
      { name: "Trend", cell: trend, kind: "number" },
      { name: "Size", cell: (session) => size(session.queued_bytes), kind: "number minor", sort: "queued_bytes" },
      { name: "Oldest", cell: (session) => ago(session.oldest_message_at_ms), kind: "number minor", sort: "oldest_message_at_ms" },
      { name: "Dropped", cell: (session) => h("span", { class: session.dropped_messages ? "bad" : "" }, number(session.dropped_messages)), kind: "number minor", sort: "dropped_messages" },
      { name: "Session", cell: sessionExpiry, kind: "minor" },
    ],
  });
  return [
    heading("Session queues", "What waits for clients with a persistent session.", search("search", "Search sessions", "Client id", queues.restart),
      button("Find abandoned sessions", findAbandoned)),
    live(() => from("suspensions", "suspensions")({ limit: SUSPENSIONS_SHOWN }), suspensionCard, { seconds: 5 }).element,
    card("Persistent sessions", total("sessions"), queues.element),
    live(readPolicy, limits, { seconds: 30 }).element,
  ];
}

/** @param {import("../table.js").Page<Suspension>} page */
function suspensionCard(page) {
  /** @type {import("../table.js").Column<Suspension>[]} */
  const columns = [
    { name: "Client", cell: (one) => queueLink(one.client_id) },
    { name: "User", cell: (one) => text(one.user ?? "", 100) },
    { name: "Topic filter", cell: (one) => text(one.filter, 100) },
    { name: "Why", cell: (one) => text(one.why, 200), kind: "long" },
    { name: "Ends", cell: suspensionEnd },
  ];
  const more = page.next ? quiet(`The first ${SUSPENSIONS_SHOWN}; ctl suspensions lists all`) : null;
  return page.rows.length > 0 && card("Suspended subscriptions", more, table(columns, page, (one) => `${one.client_id} ${one.filter}`, ""));
}

/** Asks which sessions are abandoned, and counts them. */
function findAbandoned() {
  const time = input({ type: "number", min: "0", value: "30", required: true });
  const unit = select(UNITS, "86400");
  const pattern = input({ value: "*", required: true });
  const status = h("div", { role: "alert", class: "whole" });
  // The broker counts seconds in 32 bits.
  time.max = String(Math.floor(NEVER_SECONDS / Number(UNITS[0][0])));
  const submit = async () => {
    const selection = { absent_seconds: String(Number(time.value) * Number(unit.value)), client_id: pattern.value };
    try {
      /** @type {Absent} */
      const found = await ask("GET", "absent-sessions", selection);
      if (!found.count || !dialog.open) return show(status, note("info", "No session matches."));
      dialog.close();
      deleteAbandoned(selection, found);
    } catch (error) {
      show(status, failure(error));
    }
  };
  const fields = [field("Away for more than", time, "wide"), field("Unit", unit), field("Client id, with * for any text", pattern, "whole")];
  const buttons = h("div", { class: "actions whole end" }, h("button", { class: "primary" }, "Count"));
  const dialog = openDialog("Find abandoned sessions", form(submit, fields, status, buttons));
  time.focus();
}

/**
 * Asks, and deletes the sessions that were counted.
 * @param {Record<string, string>} selection
 * @param {Absent} found
 */
function deleteAbandoned(selection, found) {
  const names = found.examples.join(", ") + (found.count > found.examples.length ? ", …" : "");
  confirm({
    title: `Delete ${count(found.count, "session")}?`,
    consequence: [
      `Their subscriptions and ${count(found.queued_messages, "queued message")} are deleted too. This cannot be undone. A session whose client returns first is kept.`,
      h("code", { class: "quote" }, text(names, 300)),
    ],
    action: `Delete ${count(found.count, "session")}`,
    act: async (progress, isWanted) => {
      for (let all = 0; ;) {
        /** @type {{ deleted: number, more: boolean }} */
        const { deleted, more } = await ask("DELETE", "absent-sessions", { ...selection, as_of: String(found.as_of) });
        all += deleted;
        const result = `Deleted ${count(all, "session")}${more ? " so far" : ""}.`;
        if (!more || !isWanted()) return result;
        progress(result);
      }
    },
  });
}

/** @returns {Promise<Policy | null>} Null unless the cluster answers. */
async function readPolicy() {
  /** @type {Cluster | null} */
  const cluster = await read("cluster").catch(() => null);
  return cluster?.by_majority ? read("queues") : null;
}

/**
 * Says what limits the queues.
 * @param {Policy | null} policy
 */
function limits(policy) {
  if (!policy) return null;
  const all = [
    { key: "messages_max", value: policy.messages_max },
    { key: "bytes_max", value: policy.bytes_max },
    { key: "per_shard.queue_bytes_max", value: policy.per_shard.queue_bytes_max },
  ];
  const set = all.filter(({ value }) => value !== UNLIMITED).map(({ key, value }) => `${key} ${number(value)}`);
  return h("p", { class: "quiet" }, set.length ? `Limits of session queues: ${set.join(", ")}.` : "Only the disk limits session queues.");
}
