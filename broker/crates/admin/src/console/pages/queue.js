// The queue of one session: what is in it, and ways to empty it.

import { address, parameter, topicLink } from "../address.js";
import { ask, Failure } from "../requests.js";
import { confirm, toast, toastFailure } from "../dialog.js";
import { h, text } from "../dom.js";
import { ago, count, size } from "../format.js";
import { live, read } from "../live.js";
import { opener, openMessage, preview } from "../message.js";
import { badge, button, card, facts, heading, link } from "../parts.js";
import { from, list } from "../table.js";
import { sessionFacts, unknownSession } from "./queues.js";

/** @import { Known, Message, Session } from "../answers.js" */
/** @typedef {Message & { id: string, in_flight: boolean }} Queued */

export function queuePage() {
  const id = parameter("id") ?? "";
  const summary = live(() => /** @type {Promise<Known>} */ (read("client", { client_id: id })), (known) => {
    const { session } = known;
    if (!session) return h("p", { class: "empty" }, unknownSession(known) || "This client id has no persistent session.");
    return [facts(sessionFacts(session)), h("div", { class: "actions" },
      session.queued_messages > 0 && [
        button("Drop the first message", () => dropFirst(id).catch(toastFailure), { class: "danger" }),
        button("Purge", () => purge(session), { class: "danger" }),
      ],
      session.suspension && button("End the suspended subscriptions", () => endSuspensions(session), { class: "danger" }),
      button("End the session", () => end(session), { class: "danger" }))];
  });
  /** @type {import("../table.js").List<Queued>} */
  const messages = {
    load: (query) => from("session/messages", "messages")({ client_id: id, ...query }).catch((error) => {
      if (error instanceof Failure && error.status === 404) return { rows: [] };
      throw error;
    }),
    key: (message) => message.id,
    empty: () => "No message is queued.",
    limit: 25,
    columns: [
      { name: "Topic", cell: (message) => [topicLink(message.topic), message.in_flight && [" ", badge("info", "In flight")]].flat() },
      { name: "Payload", cell: (message) => opener(message, () => open(id, message).catch(toastFailure)), kind: "long" },
      { name: "QoS", cell: (message) => String(message.qos), kind: "number" },
      { name: "Size", cell: (message) => size(message.payload_bytes), kind: "number" },
      { name: "Stored", cell: (message) => ago(message.at_ms), kind: "number" },
    ],
  };
  return [
    heading(text(id, 100), [link("#queues", "Session queues"), " / queue"]),
    card("Queue", link(address("client", { id }), "Open the client"), summary.element),
    card("Messages, oldest first", null, list(messages).element),
  ];
}

/**
 * @param {string} id
 * @param {Queued} message
 */
async function open(id, message) {
  /** @type {{ messages: Queued[] }} */
  const { messages } = message.truncated ? await read("session/messages", { client_id: id, id: message.id }) : { messages: [] };
  openMessage(messages[0] ?? message);
}

/**
 * Drops the message that the question shows, and no other.
 * @param {string} id
 */
async function dropFirst(id) {
  /** @type {{ messages: Queued[] }} */
  const { messages: [first] } = await read("session/messages", { client_id: id, limit: 1 });
  if (!first) return toast("No message is queued.");
  confirm({
    title: ["Drop the first message of ", text(id), "?"],
    consequence: ["The client will not get this message. This cannot be undone.", h("span", { class: "quote" }, text(first.topic), h("br"), preview(first))],
    action: "Drop it",
    act: async () => {
      await ask("POST", "session/drop", { client_id: id, id: first.id });
      return "Dropped the first message.";
    },
  });
}

/** @param {Session} session */
function purge({ client_id, queued_messages }) {
  confirm({
    title: ["Purge the queue of ", text(client_id), "?"],
    consequence: `It holds ${count(queued_messages, "message")} now. All are deleted for good; the subscriptions stay.`,
    action: "Purge",
    act: async () => {
      /** @type {{ purged: number | null }} */
      const { purged } = await ask("POST", "session/purge", { client_id });
      return `Purged ${count(purged, "message")}.`;
    },
  });
}

/** @param {Session} session */
function endSuspensions({ client_id, suspended_subscriptions }) {
  confirm({
    title: [`End ${count(suspended_subscriptions, "suspended subscription")} of `, text(client_id), "?"],
    consequence: "Their withheld messages are deleted, unless other members of a shared subscription get them. An absent client is judged by its last known rights. The session and its other subscriptions stay.",
    action: "End them",
    act: async () => {
      await ask("DELETE", "suspensions", { client_id });
      return ["Ended the suspended subscriptions of ", text(client_id), "."];
    },
  });
}

/** @param {Session} session */
function end({ client_id, queued_messages, subscriptions }) {
  confirm({
    title: ["End the session of ", text(client_id), "?"],
    consequence: `This deletes ${count(queued_messages, "message")} and ${count(subscriptions, "subscription")} for good, and disconnects the client.`,
    action: "End the session",
    act: async () => {
      await ask("DELETE", "session", { client_id });
      location.hash = "#queues";
      return ["Ended the session of ", text(client_id), "."];
    },
  });
}
