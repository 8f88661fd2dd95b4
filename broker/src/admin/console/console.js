// The console: every page asks the admin API and shows the answer. All text from clients becomes text nodes, never markup.

import { messageQueues, sessionLimits } from "./message_queues.js";
import { Client } from "./mqtt.js";

const INTERVAL = 2_000;
/** Lists of more than so many are read once in so many turns: every node looks through all of its clients for them. */
const MANY = 20_000, TURNS = 10;
const HISTORY = 150;
const main = document.getElementById("main");
const details = document.getElementById("details");
const login = document.getElementById("login");

/** Makes an element: `h("p", { className: "quiet" }, "text", child)`. */
function h(name, properties = {}, ...children) {
  const element = document.createElement(name);
  for (const [key, value] of Object.entries(properties)) {
    if (key === "data") Object.assign(element.dataset, value);
    else if (key.startsWith("aria-") || key === "role" || key === "scope") element.setAttribute(key, value);
    else element[key] = value;
  }
  element.append(...children.flat().filter((child) => child !== null && child !== undefined && child !== false));
  return element;
}

/** Replaces what an element shows. Focus and scrolling stay, and selected text is left alone. */
function show(element, ...children) {
  const selection = getSelection();
  if (selection && !selection.isCollapsed && element.contains(selection.anchorNode)) return;
  const active = element.contains(document.activeElement) ? document.activeElement : null;
  const scrolled = [...element.querySelectorAll(".card")].map((card) => card.scrollLeft);
  element.replaceChildren(...children.flat().filter(Boolean));
  element.querySelectorAll(".card").forEach((card, place) => { card.scrollLeft = scrolled[place] ?? 0; });
  if (active) [...element.querySelectorAll(active.tagName)].find((other) => other.textContent === active.textContent)?.focus({ preventScroll: true });
}

const number = (value) => Math.round(value).toLocaleString("en");
const perSecond = (value) => (!figures.received.length ? "…" : value < 10 && value > 0 ? value.toFixed(1) : number(value));

function size(bytes) {
  const units = ["bytes", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  while (bytes >= 1024 && unit < units.length - 1) [bytes, unit] = [bytes / 1024, unit + 1];
  return `${unit && bytes < 10 ? bytes.toFixed(1) : Math.round(bytes)} ${units[unit]}`;
}

function ago(at) {
  const seconds = Math.max(0, Math.round((Date.now() - at) / 1000));
  if (seconds < 90) return `${seconds} s ago`;
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min ago`;
  return seconds < 129_600 ? `${Math.round(seconds / 3600)} h ago` : new Date(at).toLocaleDateString();
}

// --- The API ---------------------------------------------------------------------------------------------------------

class Refused extends Error {}

/** Asks the admin API. Asks the person for the token if the broker wants one. */
async function ask(path, { method = "GET", raw = false } = {}) {
  const token = sessionStorage.getItem("token");
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const answer = await fetch(`api/v1/${path}`, { method, headers, cache: "no-store" });
  if (answer.status === 401) {
    await openLogin(token ? "The broker does not know this token." : "");
    return ask(path, { method, raw });
  }
  if (!answer.ok) {
    const body = await answer.json().catch(() => ({}));
    throw new Refused(body.error ?? `The broker answers ${answer.status}.`);
  }
  if (raw) return new Uint8Array(await answer.arrayBuffer());
  return answer.status === 200 ? answer.json() : null;
}

let loggingIn;

/** One dialog, however many requests wait for it. */
function openLogin(error) {
  loggingIn ??= new Promise((done) => {
    document.getElementById("login-error").textContent = error;
    if (!login.open) login.showModal();
    login.addEventListener("close", () => {
      sessionStorage.setItem("token", document.getElementById("token").value.trim());
      loggingIn = undefined;
      done();
    }, { once: true });
  });
  return loggingIn;
}
login.addEventListener("cancel", (event) => event.preventDefault());

// --- Parts of pages --------------------------------------------------------------------------------------------------

/** A table. Each column is `[heading, value of a row, kind]`, where kind is `number` or `short`. */
function table(columns, rows, empty) {
  if (!rows.length) return h("p", { className: "empty" }, empty);
  const head = columns.map(([name, , kind = ""]) => h("th", { scope: "col", className: kind }, name));
  const body = rows.map((row) => h("tr", {}, columns.map(([name, value, kind = ""]) => {
    const content = value(row);
    const nothing = content === "" || content === null || content === undefined;
    return h("td", { className: nothing ? `${kind} nothing` : kind, data: { name } }, nothing ? "" : content);
  })));
  return h("table", { className: "list" }, h("thead", {}, h("tr", {}, head)), h("tbody", {}, body));
}

const card = (title, ...children) => h("section", { className: "card" }, title && h("h2", {}, title), ...children);

function missing(answer) {
  const names = answer.missing ?? [];
  return names.length ? h("p", { className: "note", role: "status" }, `Not everything is here: there was no answer from ${names.join(", ")}.`) : null;
}

const more = (answer) => (answer.next ? h("p", { className: "quiet" }, "There are more than these. Search, or use mqtt-broker ctl.") : null);

const client = (id) => (id ? h("button", { className: "link", type: "button", onclick: () => showClient(id) }, id) : h("span", { className: "quiet" }, "unknown"));

/** A line without axes: the figure beside it has the number. */
function line(values) {
  const space = "http://www.w3.org/2000/svg";
  const svg = document.createElementNS(space, "svg");
  const path = document.createElementNS(space, "path");
  const top = Math.max(1, ...values);
  const points = values.map((value, place) => `${HISTORY - values.length + place},${(30 - (28 * value) / top).toFixed(1)}`);
  path.setAttribute("d", points.length > 1 ? `M${points.join("L")}` : "");
  svg.setAttribute("viewBox", `0 0 ${HISTORY - 1} 31`);
  svg.setAttribute("preserveAspectRatio", "none");
  svg.setAttribute("aria-hidden", "true");
  svg.append(path);
  return svg;
}

/** A search field that keeps its text and its focus while the page below it changes. */
function search(label, placeholder, value, changed) {
  let wait;
  const input = h("input", { type: "search", id: "search", value, placeholder, autocomplete: "off", spellcheck: false });
  input.addEventListener("input", () => {
    clearTimeout(wait);
    wait = setTimeout(() => changed(input.value.trim()), 250);
  });
  return h("form", { className: "bar", onsubmit: (event) => event.preventDefault() }, h("label", { className: "wide" }, label, input));
}

// --- Health and figures, on every page -------------------------------------------------------------------------------

const figures = { last: new Map(), rates: new Map(), received: [], sent: [], measured: false };

/** From this fill level on, a store is worth a warning. */
const FILL_WARNING_PERCENT = 80;

/** The figures of a node's store, in words. */
function store(space) {
  if (!space) return "";
  if (!space.size_bytes) return `${size(space.used_bytes)} used`;
  return h("span", { className: space.fill_percent >= FILL_WARNING_PERCENT ? "bad" : "" }, `${size(space.used_bytes)} used, ${size(space.free_bytes)} free (${space.fill_percent} % full)`);
}

function health(cluster, nodes) {
  const silent = nodes.missing ?? [];
  const unready = nodes.nodes.filter((node) => !node.ready).map((node) => `${node.node}: ${node.not_ready}`);
  const { nodes: may, zones } = cluster.survives;
  const several = (count, one) => `${count === 1 ? "any one" : `any ${count}`} ${one}${count === 1 ? "" : "s"}`;
  if (!cluster.by_majority) return ["bad", "This node has no contact with a majority: it refuses clients, and what you see here may be old."];
  if (cluster.shards.without_leader) return ["bad", `${cluster.shards.without_leader} of ${cluster.shards.total} shards have no leader: sessions and retained messages there are refused.`];
  const names = (isSo) => nodes.nodes.filter(isSo).map((node) => node.node).join(", ");
  const [full, filling, scarce] = [(node) => node.storage.state === "full", (node) => node.space?.fill_percent >= FILL_WARNING_PERCENT, (node) => node.memory_scarce].map(names);
  const [overflow] = nodes.nodes.flatMap((node) => node.last_overflow ?? []).sort((one, other) => other.at_ms - one.at_ms);
  const makeRoom = "Let subscribers take their queues, delete sessions or retained messages, or enlarge the store.";
  if (full) return ["bad", `The store of ${full} is full: what would be stored is refused. ${makeRoom}`];
  if (silent.length) return ["warn", `${silent.join(", ")} does not answer. The others serve the clients; ${may ? "another node may still fail" : "none of them may fail now"}.`];
  if (unready.length) return ["warn", `Not ready: ${unready.join("; ")}`];
  if (scarce) return ["warn", `The memory of ${scarce} is scarce: what would be stored is refused. Give the broker more memory.`];
  if (overflow) return ["warn", `The queue of ${overflow.client_id} was full and has lost ${number(overflow.dropped_messages)} messages. Let its client connect, end the session, or raise the limits of queues.`];
  if (filling) return ["warn", `The store of ${filling} is at least ${FILL_WARNING_PERCENT} % full. ${makeRoom}`];
  if (!cluster.failover_ready) return ["warn", `Clients are served, but no node may fail now: ${cluster.failover_reason}.`];
  return ["good", `All is well. ${[several(may, "node"), zones ? several(zones, "zone") : ""].filter(Boolean).join(" or ").replace("any", "Any")} may fail.`];
}

/** Reads what the overview shows, and computes what happens in a second. */
async function measure() {
  const [cluster, nodes] = await Promise.all([ask("cluster"), ask("nodes")]);
  const sum = { messages_received: 0, messages_sent: 0, messages_dropped: 0, connects_refused: 0 };
  for (const node of nodes.nodes) {
    const before = figures.last.get(node.node);
    const seconds = before ? (node.at_ms - before.at_ms) / 1000 : 0;
    const rates = {};
    for (const name of Object.keys(sum)) {
      // A node that has restarted counts from 0 again.
      rates[name] = seconds > 0 && node[name] >= before[name] ? (node[name] - before[name]) / seconds : 0;
      sum[name] += rates[name];
    }
    figures.last.set(node.node, node);
    figures.rates.set(node.node, rates);
  }
  if (figures.measured) {
    for (const [values, rate] of [[figures.received, sum.messages_received], [figures.sent, sum.messages_sent]]) {
      values.push(rate);
      values.splice(0, values.length - HISTORY);
    }
  }
  figures.measured = true;
  const [state, words] = health(cluster, nodes);
  document.getElementById("health").dataset.state = state;
  const now = document.getElementById("health-words");
  if (now.textContent !== words) now.textContent = words;
  const pending = cluster.cluster_version < cluster.cluster_version_max ? " (upgrade not finalized)" : "";
  const membership = cluster.initialised
    ? `cluster ${cluster.cluster_id}, cluster version ${cluster.cluster_version}${pending}`
    : "not in a cluster yet";
  document.getElementById("source").textContent = `mqtt-broker ${cluster.version}, ${membership}`;
  return { cluster, nodes, sum };
}

// --- Pages -----------------------------------------------------------------------------------------------------------

const refusalColumns = [
  ["Client", (refusal) => client(refusal.client_id)],
  ["When", (refusal) => ago(refusal.at_ms), "short"],
  ["Times", (refusal) => number(refusal.times), "number"],
  ["Why", (refusal) => `${refusal.why}${refusal.topic ? ` (${refusal.topic})` : ""}`],
  ["User", (refusal) => refusal.user],
  ["Address", (refusal) => refusal.address],
];

function tile(name, figure, more, extra, alarm) {
  return h("div", { className: alarm ? "tile alarm" : "tile" }, h("span", { className: "name" }, name), h("span", { className: "figure" }, figure), h("span", { className: "more" }, more), extra);
}

/** Which node has a copy of which shard. */
function copies(cluster, { shards }) {
  const cell = (member, shard) => {
    const copy = shard.replicas.find((replica) => replica.member === member.name);
    const kind = !copy ? ["none", "", "no copy"] : shard.leader === member.name ? ["leads", "L", "leads"] : copy.in_sync && copy.votes ? ["follows", "", "has a copy"] : ["behind", "!", `is behind by ${number(copy.lag_entries)} entries`];
    const title = `Shard ${shard.shard}: ${member.name} ${kind[2]}`;
    return h("td", {}, h("span", { className: `copy ${kind[0]}`, title, role: "img", "aria-label": title }, kind[1]));
  };
  const legend = [["leads", "leads the shard"], ["follows", "has a complete copy"], ["behind", "is catching up"]];
  return card("Where the copies are",
    h("table", { className: "shards" },
      h("thead", {}, h("tr", {}, h("th", { scope: "col" }, "Shard"), shards.map((shard) => h("th", { scope: "col" }, String(shard.shard))))),
      h("tbody", {}, cluster.members.map((member) => h("tr", {}, h("th", { scope: "row" }, member.name), shards.map((shard) => cell(member, shard)))))),
    h("div", { className: "legend" }, legend.map(([kind, words]) => h("span", {}, h("i", { className: kind }), words))));
}

/** What pages in other modules are made of. */
const parts = { h, show, card, table, sure, openDetails, ask, run, preview, number, size, ago };

/** The limits of session queues in words, if the cluster can have long ones and answers. */
async function limitsOfSessions(cluster) {
  const policy = cluster.cluster_version >= 4 && cluster.by_majority && await ask("queues").catch(() => null);
  return policy ? sessionLimits(parts, policy) : {};
}

const pages = {
  overview: {
    build(place) {
      return async ({ cluster, nodes, sum }) => {
        const [shards, refusals, { advice }] = await Promise.all([ask("shards"), ask("refusals?limit=8"), limitsOfSessions(cluster)]);
        const total = (name) => nodes.nodes.reduce((all, node) => all + node[name], 0);
        const counted = new Map(nodes.nodes.map((node) => [node.node, node]));
        const rate = (member, name) => perSecond(figures.rates.get(member.name)?.[name] ?? 0);
        const columns = [
          ["Node", (member) => member.name],
          ["State", (member) => h("span", { className: member.state === "active" && counted.has(member.name) ? "" : "bad" }, counted.has(member.name) || member.state !== "active" ? member.state : "silent"), "short"],
          ["Clients", (member) => number(member.connections), "number"],
          ["In / s", (member) => rate(member, "messages_received"), "number"],
          ["Out / s", (member) => rate(member, "messages_sent"), "number"],
          ["Memory", (member) => (counted.has(member.name) ? size(counted.get(member.name).memory_bytes) : ""), "number"],
          ...(nodes.nodes.some((node) => node.space) ? [["Store", (member) => store(counted.get(member.name)?.space)]] : []),
          ["Zone", (member) => member.zone, "short"],
          ...(cluster.members.some((member) => member.catching_up) ? [["Catching up", (member) => member.catching_up]] : []),
          ["May stop", (member) => (member.may_stop ? h("span", { className: "good" }, "yes") : h("span", { className: "quiet" }, `no: ${member.why_not_stop}`))],
        ];
        show(place, advice,
          h("div", { className: "tiles" },
            tile("Messages in", `${perSecond(sum.messages_received)} / s`, "from clients", line(figures.received)),
            tile("Messages out", `${perSecond(sum.messages_sent)} / s`, "to clients", line(figures.sent)),
            tile("Clients", number(total("clients")), `${number(cluster.sessions)} persistent sessions`),
            tile("Waiting in queues", number(total("queued_messages")), `${number(total("retained_messages"))} retained`),
            tile("Dropped", `${perSecond(sum.messages_dropped)} / s`, `${number(total("messages_dropped"))} since the start`, null, sum.messages_dropped > 0),
            tile("Refused connects", `${perSecond(sum.connects_refused)} / s`, `${number(total("connects_refused"))} since the start`, null, sum.connects_refused > 0)),
          card("Nodes", table(columns, cluster.members, "No node is known.")),
          copies(cluster, shards),
          card("Refused last", table(refusalColumns, refusals.refusals, "Nothing was refused.")));
      };
    },
  },

  clients: {
    build(place) {
      const list = h("div");
      let wanted = "";
      const update = async () => {
        const asked = wanted;
        const [found, refused] = await Promise.all([ask(`clients?limit=200&search=${encodeURIComponent(asked)}`), ask("refusals?limit=1000")]);
        if (asked !== wanted) return;
        const reasons = new Map(refused.refusals.map((refusal) => [refusal.client_id, refusal]).reverse());
        const here = new Set(found.clients.map((one) => one.client_id));
        const matches = (refusal) => [refusal.client_id, refusal.user, refusal.address ?? ""].some((value) => value.includes(asked));
        const away = refused.refusals.filter((refusal) => matches(refusal) && !here.has(refusal.client_id)).slice(0, 100);
        show(list, missing(found),
          card("Connected", table([
            ["Client", (one) => client(one.client_id)],
            ["User", (one) => one.user],
            ["Address", (one) => one.address, "short"],
            ["Node", (one) => one.node, "short"],
            ["Subscriptions", (one) => number(one.subscriptions), "number"],
            ["Waiting", (one) => number(one.waiting), "number"],
            ["Last refusal", (one) => (reasons.has(one.client_id) ? `${reasons.get(one.client_id).why}, ${ago(reasons.get(one.client_id).at_ms)}` : "")],
          ], found.clients, asked ? "No connected client matches." : "No client is connected."), more(found)),
          card("Refused, and not connected", table(refusalColumns, away, asked ? "No refused client matches. If it should be here, its packets may not arrive, or it uses another client id." : "Nobody.")));
      };
      place.append(search("Client id, user or address", "sensor-7", "", (value) => { wanted = value; run(update); }), list);
      return update;
    },
  },

  queues: {
    build(place) {
      return async ({ cluster }) => {
        const [found, { limits, advice }] = await Promise.all([ask("sessions"), limitsOfSessions(cluster)]);
        const waits = { client: "its client, which is away", acknowledgements: "acknowledgements of its client", delivery: "nothing: they are on their way" };
        const sessions = found.sessions.sort((one, other) => other.queued_messages - one.queued_messages);
        show(place, missing(found), advice,
          card("Persistent sessions, the fullest queues first", limits, table([
            ["Client", (session) => client(session.client_id)],
            ["Waiting", (session) => number(session.queued_messages), "number"],
            ["Size", (session) => size(session.queued_bytes), "number"],
            ["Oldest", (session) => (session.oldest_message_at_ms ? ago(session.oldest_message_at_ms) : ""), "short"],
            ["Wait for", (session) => waits[session.waits_for] ?? ""],
            ["Dropped", (session) => (session.dropped_messages ? h("span", { className: "bad" }, number(session.dropped_messages)) : "0"), "number"],
            ["Connected", (session) => (session.connected ? "yes" : "no"), "short"],
          ], sessions.slice(0, 300), "There is no persistent session."), more(found)));
      };
    },
  },

  "message-queues": { build: (place) => messageQueues(parts, place) },

  retained: {
    build(place) {
      const list = h("div");
      let filter = "#";
      const update = async () => {
        const asked = filter;
        const found = await ask(`retained?limit=200&filter=${encodeURIComponent(asked)}`).catch((error) => {
          if (error instanceof Refused) return { refused: error.message };
          throw error;
        });
        if (asked !== filter) return;
        if (found.refused) return show(list, h("p", { className: "note" }, `${asked} is no topic filter. Write for example plant/+/state or plant/#.`));
        show(list, card("Retained messages", table([
          ["Topic", (message) => h("button", { className: "link", type: "button", onclick: () => showPayload(message.topic) }, message.topic)],
          ["QoS", (message) => String(message.qos), "number"],
          ["Size", (message) => size(message.payload_bytes), "number"],
          ["Expires", (message) => (message.expires_at_ms ? new Date(message.expires_at_ms).toLocaleString() : ""), "short"],
        ], found.retained, "No retained message matches."), more(found)));
      };
      place.append(search("Topic filter", "#", "", (value) => { filter = value || "#"; run(update); }), list);
      return update;
    },
  },

  groups: {
    build(place) {
      return async () => {
        const found = await ask("groups");
        show(place, missing(found), card("Shared subscriptions", table([
          ["Group", (group) => group.group],
          ["Waiting", (group) => number(group.queued_messages), "number"],
          ["Connected", (group) => (group.connected ? number(group.connected) : h("span", { className: "bad" }, "0")), "number"],
          ["Away", (group) => number(group.away), "number"],
          ["Members", (group) => group.members.flatMap((id, place) => [place ? ", " : "", client(id)])],
        ], found.groups, "There is no shared subscription."), more(found)));
      };
    },
  },

  try: {
    build(place) {
      const field = (name, properties = {}) => h("input", { name, autocomplete: "off", spellcheck: false, ...properties });
      const url = field("url", { required: true, placeholder: "wss://mqtt.example.com:8084/mqtt" });
      const user = field("user"), password = field("password", { type: "password" });
      const filter = field("filter", { value: "#", required: true }), topic = field("topic", { required: true, placeholder: "hello/world" });
      const payload = h("textarea", { name: "payload", rows: 2 });
      const qos = h("select", { name: "qos" }, h("option", { value: "0" }, "0: at most once"), h("option", { value: "1", selected: true }, "1: at least once"));
      const retain = h("input", { type: "checkbox", name: "retain" });
      const log = h("div", { className: "log", role: "log", tabIndex: 0, "aria-label": "Messages" }, h("p", { className: "quiet" }, "What arrives is shown here."));
      const connect = h("button", { className: "primary" }, "Connect");
      const talk = h("fieldset", { disabled: true, hidden: true });
      let connection;
      const say = (...content) => {
        log.prepend(h("p", {}, h("span", { className: "quiet" }, `${new Date().toLocaleTimeString()} `), ...content));
        while (log.childElementCount > 500) log.lastElementChild.remove();
      };
      const connected = (yes) => {
        connect.textContent = yes ? "Disconnect" : "Connect";
        talk.disabled = talk.hidden = !yes;
        if (!yes) connection = undefined;
      };
      const submit = (act) => (event) => { event.preventDefault(); act(); };
      place.append(
        card("Connect over WebSocket", h("form", { className: "bar", onsubmit: submit(() => {
          if (connection) return connection.close();
          try {
            connection = new Client(url.value, { user: user.value, password: password.value }, {
              open: () => { connected(true); say("Connected."); filter.focus(); },
              message: (name, bytes, how) => say(h("span", { className: "topic" }, name), ` (QoS ${how.qos}${how.retain ? ", retained" : ""}) `, preview(bytes, 2_000)),
              note: (words) => say(words),
              close: (words) => { connected(false); say(words); },
            });
          } catch (error) {
            say(`This is no address of a WebSocket: ${error.message}`);
          }
        }) }, h("label", { className: "wide" }, "Address of a ws or wss listener", url), h("label", {}, "User", user), h("label", {}, "Password", password), connect)),
        talk, card("Messages", log));
      talk.className = "card";
      talk.append(
        h("form", { className: "bar", onsubmit: submit(() => connection.subscribe(filter.value)) }, h("label", { className: "wide" }, "Topic filter", filter), h("button", {}, "Subscribe")),
        h("form", { className: "bar", onsubmit: submit(() => connection.publish(topic.value, payload.value, { qos: Number(qos.value), retain: retain.checked })) },
          h("label", { className: "wide" }, "Topic", topic), h("label", { className: "wide" }, "Payload", payload), h("label", {}, "QoS", qos), h("label", { className: "check" }, retain, "Retain"), h("button", {}, "Publish")));
      leave = () => connection?.close();
      let known = false;
      return ({ nodes }) => {
        if (known) return;
        known = true;
        const listeners = nodes.nodes.flatMap((node) => node.listeners).filter((listener) => /^wss?:/.test(listener));
        const fits = listeners.find((listener) => listener.startsWith(location.protocol === "https:" ? "wss:" : "ws:")) ?? listeners[0];
        if (!fits) return say("No broker has a ws or wss listener. Add one to `listeners` of the configuration.");
        const at = new URL(fits);
        url.value ||= `${at.protocol}//${location.hostname}${at.port ? `:${at.port}` : ""}${at.pathname === "/" ? "/mqtt" : at.pathname}`;
      };
    },
  },
};

// --- Details ---------------------------------------------------------------------------------------------------------

let closed = () => {};

function openDetails(title, ...content) {
  closed();
  details.replaceChildren(h("div", { className: "title" }, h("h2", {}, title), h("button", { type: "button", onclick: () => details.close() }, "Close")), ...content);
  if (!details.open) details.showModal();
}
details.addEventListener("close", () => { closed(); closed = () => {}; });
details.addEventListener("click", (event) => { if (event.target === details) details.close(); });

/** A payload for people: text, indented if it is JSON, or else its bytes. */
function preview(bytes, most) {
  const cut = bytes.length > most ? `\n… ${size(bytes.length - most)} more` : "";
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(cut ? bytes.subarray(0, most) : bytes, { stream: Boolean(cut) });
    if (/^\s*[[{]/.test(text) && !cut) {
      try { return JSON.stringify(JSON.parse(text), null, 2); } catch { return text; }
    }
    if (!/[\0-\x08\x0e-\x1f]/.test(text)) return (text || "(empty)") + cut;
  } catch { /* It is no text. */ }
  return [...bytes.subarray(0, most / 4)].map((byte) => byte.toString(16).padStart(2, "0")).join(" ") + (cut && "\n…");
}

async function showPayload(topic) {
  const content = h("div", {}, h("p", { className: "quiet" }, "Reading …"));
  openDetails(topic, content);
  const path = `retained/${encodeURIComponent(topic)}`;
  await run(async () => {
    const bytes = await ask(path, { raw: true });
    content.replaceChildren(h("p", { className: "quiet" }, size(bytes.length)), h("pre", { tabIndex: 0 }, preview(bytes, 20_000)),
      sure("Delete this retained message", `Delete what ${topic} retains, for all clients`, async () => { await ask(path, { method: "DELETE" }); details.close(); }));
  }, content);
}

/** A button that asks once more before it does something. */
function sure(name, question, act) {
  const button = h("button", { type: "button", className: "danger" }, name);
  button.onclick = () => {
    if (button.textContent === name) {
      button.textContent = `${question}? Click again`;
      setTimeout(() => { button.textContent = name; }, 5_000);
    } else {
      button.textContent = name;
      run(act, button.parentElement);
    }
  };
  return button;
}

async function showClient(id) {
  const content = h("div", {}, h("p", { className: "quiet" }, "Asking all nodes …"));
  openDetails(id, content);
  await run(async () => {
    const path = `clients/${encodeURIComponent(id)}`;
    const [known, subscribed] = await Promise.all([ask(path), ask(`subscriptions?limit=200&client_id=${encodeURIComponent(id)}`)]);
    const { client: now, session } = known;
    const versions = { 3: "3.1", 4: "3.1.1", 5: "5.0" };
    const rows = [
      ["Connected", now ? `to ${now.node} (${now.listener})` : "no"],
      ["Address", now?.address], ["User", now?.user], ["MQTT", versions[now?.protocol]],
      ["Session", session ? `kept for ${session.session_expiry_seconds === 4_294_967_295 ? "ever" : `${number(session.session_expiry_seconds)} s`} after it has gone` : now ? "ends with its connection" : "none"],
      ["Waiting", session ? `${number(session.queued_messages)} messages, ${size(session.queued_bytes)}${session.oldest_message_at_ms ? `, the oldest from ${ago(session.oldest_message_at_ms)}` : ""}` : now && `${number(now.waiting)} messages`],
      ["Dropped", session?.dropped_messages ? `${number(session.dropped_messages)} messages, because its queue was full` : ""],
    ].filter(([, value]) => value);
    const events = h("div", { className: "log", hidden: true, role: "log", tabIndex: 0, "aria-label": "Trace" });
    const follow = h("button", { type: "button", onclick: () => trace(id, events, follow) }, "Trace its packets");
    content.replaceChildren(...[
      missing(known),
      h("dl", {}, rows.flatMap(([name, value]) => [h("dt", {}, name), h("dd", {}, value)])),
      h("h2", {}, "Refused last"),
      table(refusalColumns.slice(1), known.refusals, "No refusal is remembered."),
      h("h2", {}, "Subscriptions"),
      table([["Filter", (one) => one.filter], ["QoS", (one) => String(one.qos), "number"]], subscribed.subscriptions, "It has none."),
      more(subscribed), h("p"), events,
      h("div", { className: "bar" }, follow, now && sure("Disconnect", "Disconnect it; its session continues", async () => { await ask(path, { method: "DELETE" }); await showClient(id); })),
    ].filter(Boolean));
  }, content);
}

/** Shows what becomes of each packet of a client, until the details are closed. */
async function trace(id, events, button) {
  let on = true, after = "{}";
  closed = () => { on = false; };
  events.hidden = false;
  button.disabled = true;
  events.replaceChildren(h("p", { className: "quiet" }, "Waiting for packets …"));
  const arrows = { from_client: "→ broker", to_client: "→ client" };
  while (on) {
    const ended = await run(async () => {
      const page = await ask(`trace?client_id=${encodeURIComponent(id)}&after=${encodeURIComponent(after)}`);
      after = page.next;
      for (const event of page.events) {
        events.prepend(h("p", {}, h("span", { className: "quiet" }, `${new Date(event.at_ms).toLocaleTimeString()} ${event.node} ${arrows[event.way] ?? ""} `), h("span", { className: "topic" }, `${event.packet} ${event.topic}`), ` ${event.what}`));
      }
      while (events.childElementCount > 500) events.lastElementChild.remove();
    }, events);
    if (ended) return;
    await new Promise((done) => setTimeout(done, 700));
  }
}

// --- The loop --------------------------------------------------------------------------------------------------------

/** Does something; tells in words if it fails. Gives whether it failed. */
async function run(act, place) {
  try {
    await act();
    return false;
  } catch (error) {
    const words = error instanceof Refused ? error.message : "The broker does not answer. This page goes on trying.";
    if (place) place.prepend(h("p", { className: "note", role: "alert" }, words));
    else {
      document.getElementById("health").dataset.state = "bad";
      document.getElementById("health-words").textContent = words;
    }
    return true;
  }
}

let update = () => {}, page, turn = 0, beats = 0;
/** What the page that is shown does when another one comes. */
let leave = () => {};

async function go() {
  const name = location.hash.slice(1) in pages ? location.hash.slice(1) : "overview";
  if (name === page) return;
  page = name;
  beats = 0;
  leave();
  leave = () => {};
  for (const link of document.querySelectorAll("nav a")) {
    if (link.hash === `#${name}`) link.setAttribute("aria-current", "page");
    else link.removeAttribute("aria-current");
  }
  const place = h("div", {}, h("p", { className: "quiet" }));
  place.replaceChildren();
  main.replaceChildren(place);
  document.title = `${document.querySelector("nav a[aria-current]").textContent} · MQTT broker`;
  update = pages[name].build(place);
  await beat();
}

/** Asks and shows everything once, then again after a while; only the latest turn goes on. */
async function beat() {
  const mine = ++turn;
  if (!document.hidden) {
    await run(async () => {
      const measured = await measure();
      const { connections, sessions } = measured.cluster;
      const spares = page in { clients: 1, queues: 1, groups: 1 } && connections + sessions > MANY;
      if (mine === turn && !(spares && beats++ % TURNS)) await update(measured);
    });
  }
  if (mine === turn) setTimeout(() => mine === turn && beat(), INTERVAL);
}

addEventListener("hashchange", go);
document.addEventListener("visibilitychange", () => { if (!document.hidden) beat(); });
addEventListener("keydown", (event) => {
  const typing = event.target.closest("input, textarea, select, dialog");
  if (typing || event.ctrlKey || event.metaKey || event.altKey) return;
  const link = document.querySelectorAll("nav a")[Number(event.key) - 1];
  if (link) location.hash = link.hash;
  if (event.key === "/" && document.getElementById("search")) {
    event.preventDefault();
    document.getElementById("search").focus();
  }
});
go();
