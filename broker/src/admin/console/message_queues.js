// The console's page of message queues, and its words about the limits of session queues. Names, topics and payloads become text
// nodes, never markup.

/**
 * @typedef {number | null} Figure Null while it is not known.
 * @typedef {{ name: string, backlog: Figure, waiting: Figure, in_flight: Figure, members: Figure, oldest_age_seconds: Figure,
 *   dead_lettered: Figure }} Group
 * @typedef {{ filters: string[], dead_letters: boolean, messages_max: Figure, bytes_max: Figure, overflow: string }} Declaration
 * @typedef {{ name: string, declaration: Declaration, ready: boolean, reason: string | null, backlog: Figure, messages: Figure,
 *   bytes: Figure, oldest_age_seconds: Figure, members: Figure, seconds_until_full: Figure, refused: Figure, dropped: Figure,
 *   groups: Group[] }} Queue
 * @typedef {{ id: string, stored_at_ms: number, topic: string, payload: string | null, payload_base64: string | null,
 *   failed_in: { queue: string, group: string } | null }} Message
 */

/**
 * @typedef {object} Parts What console.js lends to this page.
 * @property {(name: string, properties?: object, ...children: unknown[]) => HTMLElement} h
 * @property {(element: HTMLElement, ...children: unknown[]) => void} show
 * @property {(title: string, ...children: unknown[]) => HTMLElement} card
 * @property {<Row>(columns: [string, (row: Row) => unknown, string?][], rows: Row[], empty: string) => HTMLElement} table
 * @property {(name: string, question: string, act: () => Promise<void>) => HTMLElement} sure
 * @property {(title: string, ...content: HTMLElement[]) => void} openDetails
 * @property {<Answer>(path: string, options?: { method: string }) => Promise<Answer>} ask
 * @property {(act: () => Promise<void>, place: HTMLElement) => Promise<boolean>} run
 * @property {(bytes: Uint8Array, most: number) => string} preview
 * @property {(value: number) => string} number
 * @property {(bytes: number) => string} size
 * @property {(at: number) => string} ago
 */

/** The value of a limit that stands for the disk. */
const UNLIMITED = 1e15;
/** Messages that a peek shows. */
const PEEKED = 20;
/** A queue that is full sooner is shown as a warning. */
const FULL_SOON_SECONDS = 3600;

/** @param {Figure} seconds */
function duration(seconds) {
  if (seconds === null) return "";
  if (seconds < 90) return `${seconds} s`;
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`;
  return seconds < 172_800 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`;
}

/** @param {string} name */
const pathOf = (name) => `message-queues/${encodeURIComponent(name)}`;

/**
 * Says what limits the queues of sessions, and how to raise limits that an upgrade has kept.
 * @param {Parts} parts
 * @param {{ messages_max: number, bytes_max: number, per_shard: { queue_bytes_max: number } }} policy
 */
export function sessionLimits({ h, number }, policy) {
  const limits = [
    { key: "messages_max", value: policy.messages_max, before: 100_000 },
    { key: "bytes_max", value: policy.bytes_max, before: 64 << 20 },
    { key: "per_shard.queue_bytes_max", value: policy.per_shard.queue_bytes_max, before: 256 << 20 },
  ];
  const set = limits.filter(({ value }) => value !== UNLIMITED).map(({ key, value }) => `${key} ${number(value)}`);
  const old = limits.filter(({ value, before }) => value === before).map(({ key }) => key);
  const advice = `Session queues still have the defaults of cluster version 3 for ${old.join(", ")}. To let them use the disk, send the
    answer of GET /api/v1/queues without these keys to PUT /api/v1/queues; on Kubernetes, remove them from spec.queues.`;
  return {
    limits: h("p", { className: "quiet" }, `Session queues are limited by: ${set.join(", ") || "the disk"}.`),
    advice: old.length ? h("p", { className: "note" }, advice) : null,
  };
}

/**
 * Builds the page; returns what refreshes it.
 * @param {Parts} parts
 * @param {HTMLElement} place
 */
export function messageQueues(parts, place) {
  const { h, show, card, table, ask, number } = parts;
  /** @param {Figure} value */
  const figure = (value) => (value === null ? "unknown" : number(value));
  /** @param {Queue} queue */
  const untilFull = ({ seconds_until_full: seconds }) =>
    seconds !== null && seconds < FULL_SOON_SECONDS ? h("span", { className: "bad" }, duration(seconds)) : duration(seconds);
  return async () => {
    /** @type {{ queues: Queue[] }} */
    const { queues } = await ask("message-queues");
    show(place, card("Message queues", table([
      ["Queue", (queue) => h("button", { className: "link", type: "button", onclick: () => showQueue(parts, queue.name) }, queue.name)],
      ["Ready", (queue) => h("span", { className: queue.ready ? "good" : "bad" }, queue.ready ? "yes" : `no: ${queue.reason}`)],
      ["Backlog", (queue) => figure(queue.backlog), "number"],
      ["Oldest", (queue) => duration(queue.oldest_age_seconds), "number"],
      ["Members", (queue) => figure(queue.members), "number"],
      ["Full in", untilFull, "number"],
      ["Stores", (queue) => queue.declaration.filters.join(", ") || "dead letters"],
    ], queues, "There is no message queue. Declare one with mqtt-broker ctl queue declare, or with an MqttQueue.")));
  };
}

/**
 * Opens the details of a queue.
 * @param {Parts} parts
 * @param {string} name
 */
function showQueue(parts, name) {
  const content = parts.h("div", {}, parts.h("p", { className: "quiet" }, "Asking its partitions …"));
  parts.openDetails(name, content);
  return parts.run(() => fill(parts, name, content, ""), content);
}

/**
 * Shows a queue as it is now, below the result of the last change.
 * @param {Parts} parts
 * @param {string} name
 * @param {HTMLElement} content
 * @param {string} result
 */
async function fill(parts, name, content, result) {
  const { h, table, sure, ask, run, number, size } = parts;
  /** @type {Queue} */
  const queue = await ask(pathOf(name));
  const { messages_max, bytes_max, overflow, dead_letters } = queue.declaration;
  const [status, peeked] = [h("p", { role: "status" }, result), h("div")];
  /** @param {Figure} value */
  const figure = (value) => (value === null ? "unknown" : number(value));
  /** @param {Group | null} group */
  const actions = (group) => {
    const query = group ? `group=${encodeURIComponent(group.name)}` : "";
    const question = group ? `Remove the backlog of ${group.name} for good` : `Remove all messages of ${name} for good`;
    return [
      h("button", { type: "button", onclick: () => run(() => peek(parts, name, group, peeked), peeked) }, "Peek"),
      sure("Purge", question, async () => {
        /** @type {{ purged: number }} */
        const { purged } = await ask(`${pathOf(name)}/purge?${query}`, { method: "POST" });
        await fill(parts, name, content, `${number(purged)} messages are purged.`);
      }),
    ];
  };
  const redriveAll = async () => fill(parts, name, content, await redrive(parts, name, status));
  const limit = [messages_max && `${number(messages_max)} messages`, bytes_max && size(bytes_max)].filter(Boolean).join(" or ");
  const rows = [
    ["Ready", queue.ready ? "yes" : `no: ${queue.reason}`],
    ["Holds", queue.bytes === null ? "unknown" : `${figure(queue.messages)} messages, ${size(queue.bytes)}`],
    ["Limit", `${limit || "the disk"}, then ${overflow.replace("_", " ")}`],
    ["When full", `${figure(queue.refused)} refused, ${figure(queue.dropped)} dropped`],
  ];
  content.replaceChildren(
    status,
    h("dl", {}, rows.flatMap(([key, value]) => [h("dt", {}, key), h("dd", {}, value)])),
    h("div", { className: "bar" }, actions(null), dead_letters && sure("Redrive", "Send all back to the groups where they failed", redriveAll)),
    table([
      ["Group", (group) => group.name],
      ["Waiting", (group) => figure(group.waiting), "number"],
      ["In flight", (group) => figure(group.in_flight), "number"],
      ["Oldest", (group) => duration(group.oldest_age_seconds), "number"],
      ["Members", (group) => figure(group.members), "number"],
      ["Dead letters", (group) => figure(group.dead_lettered), "number"],
      ["Actions", (group) => h("div", { className: "actions" }, actions(group))],
    ], queue.groups, "It has no group."),
    peeked,
  );
}

/**
 * Redrives while that makes progress; returns the result in words.
 * @param {Parts} parts
 * @param {string} name
 * @param {HTMLElement} status
 */
async function redrive({ ask, number }, name, status) {
  let [total, query] = [0, ""];
  for (;;) {
    /** @type {{ redriven: number, remaining: number, until: string }} */
    const { redriven, remaining, until } = await ask(`${pathOf(name)}/redrive?${query}`, { method: "POST" });
    total += redriven;
    query = `until=${encodeURIComponent(until)}`;
    const words = `${number(total)} dead letters are redriven${remaining ? `, ${number(remaining)} remain` : ""}.`;
    if (!remaining || !redriven) return words;
    status.textContent = words;
  }
}

/**
 * Shows the oldest messages of a queue or of a group's backlog.
 * @param {Parts} parts
 * @param {string} name
 * @param {Group | null} group
 * @param {HTMLElement} place
 */
async function peek({ h, ask, preview, ago }, name, group, place) {
  /** @type {{ messages: Message[], more: boolean }} */
  const { messages, more } = await ask(`${pathOf(name)}/messages?limit=${PEEKED}&group=${encodeURIComponent(group?.name ?? "")}`);
  const shown = messages.flatMap(({ id, stored_at_ms, topic, payload, payload_base64, failed_in }) => {
    const bytes = payload === null ? Uint8Array.from(atob(payload_base64 ?? ""), (byte) => byte.charCodeAt(0)) : new TextEncoder().encode(payload);
    const failure = failed_in ? `, failed in group ${failed_in.group} of ${failed_in.queue}` : "";
    return [
      h("p", {}, h("strong", {}, topic), h("span", { className: "quiet" }, ` ${ago(stored_at_ms)}, ${id}${failure}`)),
      h("pre", { tabIndex: 0 }, preview(bytes, 2_000)),
    ];
  });
  const end = more ? "There are more: see mqtt-broker ctl queue peek." : shown.length ? "" : "There is none.";
  place.replaceChildren(h("h2", {}, group ? `Oldest messages of ${group.name}` : "Oldest messages"), ...shown, h("p", { className: "quiet" }, end));
}
