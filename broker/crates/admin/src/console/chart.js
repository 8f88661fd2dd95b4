// A chart of figures over time. Its legend has the values at the pointer, or the latest. What is unknown is a gap.

import { h, svg } from "./dom.js";
import { clock } from "./format.js";

/** @import { Figure, Measure } from "./answers.js" */

/**
 * @template {string} [Key=Measure]
 * @typedef {object} Chart
 * @property {string} title
 * @property {[measure: Key, name: string][]} series
 * @property {(value: Figure) => string} format
 * @property {boolean} [bytes] The axis counts in powers of 1024.
 * @property {boolean} [alarming]
 * @property {boolean} [readings] The points come at any time and are all joined, and the axis spans only their values.
 */

/**
 * @template {string} Key
 * @typedef {{ at_ms: number, complete: boolean } & Record<Key, Figure>} Point
 */

/** @typedef {{ atMs: number | null, move: (atMs: number | null) => void }} Cursor */

/** Seconds between the marks of the time axis. */
const TIME_STEPS = [10, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600];
const TIME_MARKS_MAX = 4;

/**
 * @template {string} Key
 * @param {Chart<Key>} chart
 * @param {{ points: Point<NoInfer<Key>>[], step_seconds: number }} history With at least one point.
 * @param {Cursor} cursor
 */
export function chart({ title, series, format, bytes, alarming, readings }, { points, step_seconds }, cursor) {
  const stepMs = step_seconds * 1000;
  const end = points[points.length - 1].at_ms;
  const span = Math.max(end - points[0].at_ms, stepMs);
  const x = (/** @type {number} */ atMs) => 100 - (100 * (end - atMs)) / span;
  const values = points.flatMap((point) => series.map(([measure]) => point[measure] ?? 0));
  const [bottom, top] = readings ? bounds(Math.min(...values), Math.max(...values)) : [0, ceiling(Math.max(...values), bytes)];
  const y = (/** @type {number} */ value) => 100 - 100 * ((value - bottom) / (top - bottom));
  const mark = (/** @type {number} */ value) => {
    if (readings) return value.toLocaleString("en", { notation: value && Math.abs(Math.log10(Math.abs(value)) - 2) > 6 ? "scientific" : "standard", maximumSignificantDigits: 8 });
    return bytes ? format(value) : value.toLocaleString("en", { notation: "compact", maximumFractionDigits: 1 });
  };
  const nearest = (/** @type {number} */ atMs) => points.reduce((best, point) => (Math.abs(point.at_ms - atMs) < Math.abs(best.at_ms - atMs) ? point : best));
  const shown = nearest(cursor.atMs ?? end);
  const colour = (/** @type {number} */ place) => `series-${place + (alarming ? 2 : 0)}`;

  const follow = (/** @type {PointerEvent} */ event) => {
    const { left, width } = /** @type {Element} */ (event.currentTarget).getBoundingClientRect();
    const atMs = nearest(end - span * (1 - (event.clientX - left) / width)).at_ms;
    if (atMs !== cursor.atMs) cursor.move(atMs);
  };
  const step = (/** @type {KeyboardEvent} */ event) => {
    const point = points[points.indexOf(shown) + ["ArrowLeft", "", "ArrowRight"].indexOf(event.key) - 1];
    if (point && /^Arrow(Left|Right)$/.test(event.key)) cursor.move(point.at_ms);
  };
  const leave = () => cursor.move(null);
  const label = `${title} at ${clock(shown.at_ms)}: ${series.map(([measure, name]) => `${name} ${format(shown[measure])}`).join(", ")}`;
  const shapes = series.flatMap(([measure], place) => runs(points, measure, readings ? Infinity : stepMs).flatMap((run) => {
    const line = run.map((point) => `${x(point.at_ms).toFixed(2)} ${y(point[measure] ?? 0).toFixed(2)}`).join("L");
    const area = `M${x(run[0].at_ms)} 100L${line}V100Z`;
    return [svg("path", { class: `area ${colour(place)}`, d: area }), svg("path", { class: `line ${colour(place)}`, d: `M${line}h0` })];
  }));
  const lacking = points.filter((point) => !point.complete).map((point) =>
    `M${Math.max(0, x(point.at_ms - stepMs / 2))} 0H${Math.min(100, x(point.at_ms + stepMs / 2))}V100H${Math.max(0, x(point.at_ms - stepMs / 2))}Z`);
  const at = `${x(shown.at_ms)}%`;
  const dots = series.map(([measure], place) => shown[measure] !== null && svg("circle", { class: `dot ${colour(place)}`, cx: at, cy: `${y(shown[measure])}%`, r: 3.5 }));

  return h("figure", { class: "chart" },
    h("figcaption", {}, h("h3", {}, title), h("span", { class: "quiet" }, clock(shown.at_ms), !shown.complete && ", incomplete")),
    h("div", { class: "legend" }, series.map(([measure, name], place) => h("span", {}, h("i", { class: colour(place) }), `${name} `, h("strong", {}, format(shown[measure]))))),
    h("div", { class: "plot", tabindex: 0, role: "img", "aria-label": label, onpointermove: follow, onpointerdown: follow, onpointerleave: leave, onblur: leave, onkeydown: step },
      svg("svg", {},
        [bottom, (bottom + top) / 2, top].map((value) => [
          svg("line", { class: "grid", x1: 0, x2: "100%", y1: `${y(value)}%`, y2: `${y(value)}%` }),
          shapes.length > 0 && svg("text", { class: "value", x: -8, y: `${y(value)}%` }, mark(value)),
        ]),
        timeMarks(end - span, end).map(([atMs, name]) => svg("text", { class: "time", x: `${x(atMs)}%`, y: "100%", dy: 18 }, name)),
        svg("svg", { viewBox: "0 0 100 100", preserveAspectRatio: "none" }, svg("path", { class: "lacking", d: lacking.join("") }), shapes),
        !shapes.length && svg("text", { class: "time", x: "50%", y: "35%" }, "unknown"),
        cursor.atMs !== null && svg("line", { class: "cursor", x1: at, x2: at, y1: 0, y2: "100%" }),
        dots)));
}

/**
 * The stretches in which a measure is known.
 * @template {string} Key
 * @param {Point<Key>[]} points
 * @param {Key} measure
 * @param {number} stepMs
 */
function runs(points, measure, stepMs) {
  /** @type {Point<Key>[][]} */
  const found = [];
  points.forEach((point, place) => {
    if (point[measure] === null) return;
    const before = points[place - 1];
    if (before && before[measure] !== null && point.at_ms - before.at_ms < 2 * stepMs) found[found.length - 1].push(point);
    else found.push([point]);
  });
  return found;
}

/**
 * A round number, not below the value, whose half is round too.
 * @param {number} value
 */
function ceiling(value, bytes = false) {
  const unit = bytes ? 1024 ** Math.floor(Math.log2(Math.max(1, value)) / 10) : 1;
  const power = 10 ** Math.floor(Math.log10(Math.max(1, value / unit)));
  return ([2, 3, 4, 6, 8].find((factor) => (factor !== 3 || power > 1) && factor * power * unit >= value) ?? 10) * power * unit;
}

/**
 * Two different round numbers that enclose these.
 * @param {number} least
 * @param {number} most
 */
function bounds(least, most) {
  const unit = 10 ** Math.floor(Math.log10(most - least || Math.abs(most) || 1));
  const [bottom, top] = [Math.floor(least / unit) * unit, Math.ceil(most / unit) * unit || 0];
  return bottom < top ? [bottom, top] : [bottom - unit, top + unit];
}

/**
 * @param {number} fromMs
 * @param {number} toMs
 * @returns {[number, string][]}
 */
function timeMarks(fromMs, toMs) {
  const stepMs = 1000 * (TIME_STEPS.find((seconds) => seconds * 1000 * TIME_MARKS_MAX >= toMs - fromMs) ?? 43_200 * Math.ceil((toMs - fromMs) / TIME_MARKS_MAX / 43_200_000));
  const zoneMs = new Date(toMs).getTimezoneOffset() * 60_000;
  const first = Math.ceil((fromMs - zoneMs) / stepMs) * stepMs + zoneMs;
  return Array.from({ length: Math.floor((toMs - first) / stepMs) + 1 }, (_, place) => [first + place * stepMs, clock(first + place * stepMs, stepMs < 60_000)]);
}
