// The topic tree with the latest values, beside the chosen topic.

import { address, clientLink, parameter, remember } from "../address.js";
import { h, plain, text } from "../dom.js";
import { rate } from "../format.js";
import { failed, live, read } from "../live.js";
import { messageView, preview } from "../message.js";
import { badge, button, card, form, heading, input, missing, note, quiet } from "../parts.js";
import { pager, table } from "../table.js";
import { deleteRetained } from "./retained.js";

/** @import { Branch, Level, Subscription, Topic } from "../answers.js" */
/** @import { Child } from "../dom.js" */

const LEVEL_ROWS = 100;
/** Each open level is read again and again; beyond so many, the one that was opened first closes. */
const OPEN_MAX = 40;
const SUBSCRIBERS_SHOWN = 10;

/** @type {Map<string, string[]>} The open prefixes, each with the `after` of the pages that lead to the shown one. They outlast the page. */
const open = new Map([["", []]]);

export function topicsPage() {
  const wanted = input({ id: "search", required: true, placeholder: "Go to a topic", "aria-label": "Go to a topic" });
  const choose = (/** @type {string} */ topic) => {
    remember("topic", topic);
    reveal(topic);
    tree.redraw();
    tree.refresh().then(() => showChosen(tree.element));
    details.refresh().then(() => details.element.scrollIntoView({ block: "nearest" }));
  };
  reveal(parameter("topic") ?? "");
  const tree = topicTree(choose);
  const details = topicDetails();
  return [
    heading("Topics", "Topics with a retained or a recent message, and their latest values.", form(() => choose(wanted.value), wanted, h("button", {}, "Go"))),
    h("div", { class: "columns explorer" }, card("Topic tree", null, tree.element), details.element),
  ];
}

/**
 * Scrolls the tree, and not the page, to the chosen topic.
 * @param {Element} within
 */
function showChosen(within) {
  const [tree, chosen] = [within.querySelector(".tree"), within.querySelector('[aria-current="true"]')];
  if (!tree || !chosen) return;
  const [frame, { top, bottom }] = [tree.getBoundingClientRect(), chosen.getBoundingClientRect()];
  if (top < frame.top || bottom > frame.bottom) tree.scrollTop += top - frame.top - frame.height / 2;
}

/**
 * Opens the levels above a topic.
 * @param {string} topic
 */
function reveal(topic) {
  for (const slash of [...topic.matchAll(/\//g)].slice(0, OPEN_MAX - 1)) expand(topic.slice(0, slash.index + 1));
}

/** @param {string} prefix */
function expand(prefix) {
  if (!open.has(prefix)) open.set(prefix, []);
  const oldest = [...open.keys()].find((other) => !prefix.startsWith(other));
  if (open.size > OPEN_MAX && oldest) open.delete(oldest);
}

/** @param {(topic: string) => void} choose */
function topicTree(choose) {
  /** @type {Map<string, Level | Error>} */
  const levels = new Map();
  const loadLevel = async (/** @type {string} */ prefix) => {
    const after = open.get(prefix)?.at(-1);
    /** @type {Level | Error} */
    const level = await read("topics", { prefix, after, limit: LEVEL_ROWS }).catch((error) => error);
    if (after === open.get(prefix)?.at(-1)) levels.set(prefix, level);
    view.redraw();
  };
  const load = async () => {
    for (const prefix of levels.keys()) if (!open.has(prefix)) levels.delete(prefix);
    // One after the other, which leaves the browser's few connections to the rest of the page.
    for (const prefix of [...open.keys()]) await loadLevel(prefix);
  };
  const toggle = (/** @type {string} */ prefix) => {
    if (open.has(prefix)) {
      for (const other of open.keys()) if (other.startsWith(prefix)) open.delete(other);
    } else {
      expand(prefix);
      loadLevel(prefix);
    }
    view.redraw();
  };
  /**
   * @param {string} prefix
   * @returns {Child}
   */
  const drawLevel = (prefix) => {
    const [level, trail = []] = [levels.get(prefix), open.get(prefix)];
    if (!level) return h("p", { class: "quiet", "aria-busy": "true" }, "Loading …");
    if (level instanceof Error) return failed(level);
    const turn = (/** @type {string[]} */ to) => () => open.set(prefix, to) && loadLevel(prefix);
    const root = levels.get("");
    const isTold = prefix && root && "missing" in root && root.missing.length > 0;
    const rows = level.topics.map((branch) => h("li", { "data-key": branch.name },
      row(branch, toggle, choose), branch.has_children && open.has(`${branch.topic}/`) && h("div", { class: "below" }, drawLevel(`${branch.topic}/`))));
    return [
      !isTold && missing(level),
      !prefix && !level.complete && !level.missing.length && note("info", "Some topics without a retained message may not be listed: there were too many to remember."),
      rows.length || level.next !== null ? h("ul", {}, rows) : h("p", { class: "empty" }, level.missing.length ? "No topic is known without the missing answers." : "No topic has a retained or a recent message."),
      (trail.length > 0 || level.next !== null) && pager(`Page ${trail.length + 1}`, trail.length > 0 && turn(trail.slice(0, -1)), level.next !== null && turn([...trail, level.next])),
    ];
  };
  const view = live(load, () => h("div", { class: "tree", onkeydown: walk }, drawLevel("")));
  return view;
}

/**
 * @param {Branch} branch
 * @param {(prefix: string) => void} toggle
 * @param {(topic: string) => void} choose
 */
function row({ name, topic, has_children, retained, message, messages_per_second }, toggle, choose) {
  const prefix = `${topic}/`;
  const onclick = (/** @type {MouseEvent} */ event) => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    if (has_children && !open.has(prefix)) toggle(prefix);
    if (topic) choose(topic);
  };
  const expander = { type: "button", class: "expander", "aria-expanded": String(open.has(prefix)), "aria-label": `Topics below ${plain(topic)}`, onclick: () => toggle(prefix) };
  return h("div", { class: "branch" },
    has_children ? h("button", expander) : h("span", { class: "expander" }),
    h("a", { href: address("topics", { topic }), "aria-current": String(topic === parameter("topic")), onclick },
      h("span", { class: "name" }, text(name, 60)), " ",
      h("span", { class: "value" }, message && preview(message)), " ",
      Boolean(messages_per_second) && h("small", {}, `${rate(messages_per_second)}/s`), " ",
      retained && badge("info", "retained")));
}

/**
 * Moves through the tree with the arrow keys.
 * @param {KeyboardEvent} event
 */
function walk(event) {
  const branch = /** @type {Element} */ (event.target).closest(".branch");
  if (!branch || !event.key.startsWith("Arrow") || event.altKey) return;
  event.preventDefault();
  const all = [...document.querySelectorAll(".branch")];
  const expander = branch.querySelector("button");
  if (event.key === "ArrowDown" || event.key === "ArrowUp") all[all.indexOf(branch) + (event.key === "ArrowDown" ? 1 : -1)]?.querySelector("a")?.focus();
  else if (expander?.getAttribute("aria-expanded") === String(event.key === "ArrowLeft")) expander.click();
}

function topicDetails() {
  /** @typedef {{ subscriptions: Subscription[], next: string | null, missing: string[] }} Subscribers */
  /** @returns {Promise<[Topic, Subscribers | Error] | null>} */
  const load = async () => {
    const topic = parameter("topic");
    return topic ? Promise.all([read("topic", { topic }), read("subscriptions", { topic, limit: SUBSCRIBERS_SHOWN }).catch((error) => error)]) : null;
  };
  /** @type {import("../table.js").Column<Subscription>[]} */
  const columns = [
    { name: "Client", cell: (one) => [clientLink(one.client_id), !one.connected && quiet(" (offline)")] },
    { name: "Topic filter", cell: (one) => one.filter && text(one.filter) },
    { name: "QoS", cell: (one) => String(one.qos), kind: "number" },
  ];
  const view = live(load, (answers) => {
    if (!answers) return card("Topic", null, h("p", { class: "empty" }, "Choose a topic to see its value, properties and subscribers."));
    const [found, subscribers] = answers;
    return [
      ...describe(found, () => view.redraw()),
      card("Subscribers", null, subscribers instanceof Error ? failed(subscribers) : [
        ...table(columns, { ...subscribers, rows: subscribers.subscriptions }, (one) => `${one.client_id} ${one.filter}`, "Nobody subscribes to this topic."),
        subscribers.next && quiet(`These are the first ${SUBSCRIBERS_SHOWN}.`),
      ]),
    ];
  });
  return view;
}

/**
 * @param {Topic} found
 * @param {() => void} redraw
 * @returns {import("../dom.js").Leaf[]}
 */
function describe(found, redraw) {
  const { topic, latest, retained, messages_per_second } = found;
  const isSame = latest && retained && latest.retain && (latest.payload ?? latest.payload_base64) === (retained.payload ?? retained.payload_base64);
  return [
    card("Topic", Boolean(messages_per_second) && quiet(`${rate(messages_per_second)} messages/s`),
      h("p", { class: "topic" }, text(topic, 1000)),
      missing(found),
      !latest && !retained && quiet(found.missing.length ? "Its value is unknown." : "No message of this very topic is known."),
      h("div", { class: "actions" },
        h("a", { class: "button", href: address("publish", { topic }) }, "Publish"),
        h("a", { class: "button", href: address("trace", { filter: topic }) }, "Trace"),
        button("Delete retained subtree", () => deleteRetained(`${topic}/#`), { class: "danger" }))),
    latest && !isSame && card("Latest message", null, messageView(latest, redraw)),
    retained && card("Retained message", button("Delete", () => deleteRetained(topic), { class: "danger" }),
      messageView(isSame ? { ...retained, at_ms: retained.at_ms ?? latest.at_ms } : retained, redraw)),
  ];
}
