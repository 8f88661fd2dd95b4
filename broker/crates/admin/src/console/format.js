// Numbers, sizes and times in words. What is unknown is called so, and is never 0.

import { h } from "./dom.js";

/** @typedef {number | null | undefined} Figure */

const UNKNOWN = "unknown";

/** @param {Figure} value */
export const number = (value) => (typeof value === "number" ? Math.round(value).toLocaleString("en") : UNKNOWN);

/** @param {Figure} value */
export function rate(value) {
  if (!value || Math.abs(value) >= 9.95) return number(value);
  return Math.abs(value) < 0.05 ? "<0.1" : value.toFixed(1);
}

/**
 * `3 messages`
 * @param {Figure} value
 * @param {string} noun
 */
export const count = (value, noun) => `${typeof value === "number" ? number(value) : "an unknown number of"} ${noun}${value === 1 ? "" : "s"}`;

/** @param {Figure} bytes */
export function size(bytes) {
  if (typeof bytes !== "number") return UNKNOWN;
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const unit = Math.min(units.length - 1, Math.floor(Math.log2(Math.max(1, bytes)) / 10));
  const value = bytes / 1024 ** unit;
  return `${unit && value < 10 ? value.toFixed(1) : number(value)} ${units[unit]}`;
}

/**
 * `23 h 56 min`
 * @param {number} seconds
 */
export function duration(seconds) {
  const whole = Math.max(0, Math.round(seconds));
  const both = (/** @type {string} */ large, /** @type {number} */ small, /** @type {string} */ unit) =>
    small >= 1 ? `${large} ${Math.floor(small)} ${unit}` : large;
  if (whole < 60) return `${whole} s`;
  if (whole < 3600) return `${Math.floor(whole / 60)} min`;
  if (whole < 172_800) return both(`${Math.floor(whole / 3600)} h`, (whole % 3600) / 60, "min");
  return both(count(Math.floor(whole / 86_400), "day"), (whole % 86_400) / 3600, "h");
}

/** @param {number} atMs */
export const clock = (atMs, withSeconds = true) => new Date(atMs).toLocaleTimeString("en-GB", { timeStyle: withSeconds ? "medium" : "short" });

/** @param {number} atMs */
export const date = (atMs) => `${new Date(atMs).toLocaleDateString("en-GB", { day: "numeric", month: "short" })} ${clock(atMs)}`;

/**
 * `3 min ago`, with the exact time as its title.
 * @param {Figure} atMs
 */
export const ago = (atMs) => (atMs ? h("time", { title: date(atMs) }, `${duration((Date.now() - atMs) / 1000)} ago`) : "");

/**
 * `in 3 min`
 * @param {Figure} atMs
 */
export const until = (atMs) => (atMs ? h("time", { title: date(atMs) }, `in ${duration((atMs - Date.now()) / 1000)}`) : "");

/**
 * `catching_up` as `Catching up`.
 * @param {string} name
 */
export const words = (name) => name.charAt(0).toUpperCase() + name.slice(1).replaceAll("_", " ");

/** @param {number} code */
export const reasonCode = (code) => `0x${code.toString(16).toUpperCase().padStart(2, "0")}`;
