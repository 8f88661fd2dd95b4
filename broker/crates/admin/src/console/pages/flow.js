// Where the messages of a topic go: a drawing of its receivers with the backlog at each step, and the state of its newest messages.

import { address, clientLink, parameter } from "../address.js";
import { h, text } from "../dom.js";
import { ago, count, number, words } from "../format.js";
import { consumerBadge } from "../health.js";
import { failed, live, read } from "../live.js";
import { badge, card, missing, quiet } from "../parts.js";
import { table } from "../table.js";
import { readers } from "./message_queues.js";

/** @import { Figure, Subscription } from "../answers.js" */
/** @import { Child } from "../dom.js" */
/** @import { Column } from "../table.js" */
/** @import { Group, Stored } from "./message_queues.js" */

/**
 * @typedef {{ group: string, state: string, reason: string | null }} State
 * @typedef {Stored & { states: State[] }} Followed
 * @typedef {Group & { dead_letter_queue: string | null, dead_letter_backlog: Figure }} FlowGroup
 * @typedef {{ name: string, backlog: Figure, groups: FlowGroup[], messages: Followed[],
 *   searched: { messages: number, complete: boolean, back_to_ms: Figure } }} FlowQueue
 * @typedef {{ topic: string, subscribers: (Subscription & { backlog: Figure })[], more_subscribers: boolean, queues: FlowQueue[],
 *   missing: string[] }} Flow
 */

const MESSAGES_SHOWN = 10;
const TONES = new Map([["done", "ok"], ["in_flight", "info"], ["waiting", "info"], ["dead_letter", "critical"]]);

export function topicFlow() {
  /** @returns {Promise<Flow | Error | null>} */
  const load = async () => {
    const topic = parameter("topic");
    return topic ? read("flow", { topic, limit: MESSAGES_SHOWN }).catch((error) => error) : null;
  };
  // Each request searches the queues.
  return live(load, (flow) => flow && (flow instanceof Error ? card("Receivers", null, failed(flow)) : [
    card("Receivers", null, missing(flow), drawing(flow)), flow.queues.map(recentMessages),
  ]), { seconds: 5 });
}

/** @param {string} name */
const queueLink = (name) => h("a", { href: address("message-queue", { name }) }, text(name));

/**
 * A box, and the steps that follow it.
 * @param {string} kind
 * @param {Child} name
 * @param {Child} remark
 * @param {Element[]} next
 * @returns {Element}
 */
const step = (kind, name, remark, next = []) =>
  h("li", {}, h("div", { class: "box" }, h("small", {}, kind), name, h("small", {}, remark)), next.length > 0 && h("ul", {}, next));

/** @param {Flow} flow */
function drawing({ topic, subscribers, more_subscribers, queues, missing: silent }) {
  if (!subscribers.length && !queues.length) {
    return h("p", { class: "empty" }, silent.length ? "Nothing is known without the missing answers." : "Nobody subscribes to this topic, and no queue stores it.");
  }
  const toQueues = queues.map(({ name, backlog, groups }) => step("Queue", queueLink(name), `Backlog ${number(backlog)}`, groups.map(toGroup)));
  const toClients = subscribers.map(({ client_id, connected, filter, qos, backlog }) => step("Subscriber",
    [clientLink(client_id), !connected && quiet(" (offline)")], [filter && text(filter), `, QoS ${qos}`, backlog !== null && `, backlog ${number(backlog)}`]));
  return [
    h("div", { class: "scroll" }, h("ul", { class: "flow" }, step("Topic", text(topic), null, [...toQueues, ...toClients]))),
    more_subscribers && quiet(`These are the first ${count(subscribers.length, "subscriber")}.`),
  ];
}

/** @param {FlowGroup} group */
function toGroup(group) {
  const { name, waiting, in_flight, finding, dead_letter_queue: dead, dead_letter_backlog } = group;
  return step("Group", [text(name), " ", finding && consumerBadge(finding)], `${number(waiting)} waiting, ${number(in_flight)} in flight`, [
    step("Read by", readers(group), null),
    ...(dead ? [step("Dead letters", queueLink(dead), `Backlog ${number(dead_letter_backlog)}`)] : []),
  ]);
}

/** @param {FlowQueue} queue */
function recentMessages({ name, groups, messages, searched }) {
  /** @type {Column<Followed>[]} */
  const columns = [
    { name: "Message", cell: (message) => [text(message.payload ?? "(binary)", 60), h("small", {}, message.id)], kind: "long" },
    { name: "Stored", cell: (message) => ago(message.stored_at_ms), kind: "short" },
    { name: "Publisher", cell: (message) => clientLink(message.publisher) },
    ...groups.map((group, place) => ({ name: group.name, cell: (/** @type {Followed} */ message) => stateOf(message.states[place]) })),
  ];
  const extent = searched.complete ? ", which are all that are kept" : [", back to ", ago(searched.back_to_ms)];
  return card(`Newest messages in ${name}`, null,
    table(columns, { rows: messages }, (message) => message.id, "The search has found no message of this topic."),
    quiet(`In the topic's partition, the search has looked at ${count(searched.messages, "message")}`, extent, "."));
}

/** @param {State} state */
const stateOf = ({ state, reason }) => [badge(TONES.get(state) ?? "unknown", words(state)), reason && h("small", {}, text(reason, 300))];
