// Formats numbers, sizes and local times. It avoids Intl, which takes browsers 25 ms to initialize.

import { clusterTime } from "./clock.js";

/** Adds thousands separators: 48,212. @param {number} n a whole number */
export const number = (n) => String(n).replace(/\B(?=(\d{3})+$)/g, ",");

/** @param {number} n @param {string} one @param {string} [many] */
export const count = (n, one, many = `${one}s`) => `${number(n)} ${n === 1 ? one : many}`;

/** Formats a time of day as 14:05:09. @param {Date} time */
const clock = (time) =>
  [time.getHours(), time.getMinutes(), time.getSeconds()].map((n) => String(n).padStart(2, "0")).join(":");

/**
 * Formats a date as 21 Dec, adding the year unless it is the current one.
 * @param {Date} time @param {boolean} [withYear]
 */
function date(time, withYear = time.getFullYear() !== new Date(clusterTime()).getFullYear()) {
  const [, month, ofMonth] = time.toDateString().split(" ");
  return `${Number(ofMonth)} ${month}${withYear ? ` ${time.getFullYear()}` : ""}`;
}

/** The last millisecond of a day in the local time zone. @param {Date} time */
export const endOfDay = (time) =>
  new Date(new Date(time.getFullYear(), time.getMonth(), time.getDate() + 1).getTime() - 1);

/** Formats a timestamp, omitting the date if it is today. @param {string | number} time */
export function when(time) {
  const then = new Date(time);
  if (then.toDateString() === new Date(clusterTime()).toDateString()) return clock(then);
  return `${date(then)}, ${clock(then)}`;
}

/** The local UTC offset, such as UTC+5:30. @param {Date} [time] */
export function zone(time = new Date()) {
  const minutes = -time.getTimezoneOffset();
  const [hours, rest] = [Math.floor(Math.abs(minutes) / 60), Math.abs(minutes) % 60];
  return minutes === 0
    ? "UTC"
    : `UTC${minutes < 0 ? "−" : "+"}${hours}${rest ? `:${String(rest).padStart(2, "0")}` : ""}`;
}

/** Formats a timestamp with its time zone, for use outside tables. @param {string | number} time */
export const at = (time) => `${when(time)} ${zone(new Date(time))}`;

/** Whether a value is an RFC 3339 timestamp. @param {any} value */
export const isTime = (value) =>
  typeof value === "string" &&
  /^\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)$/.test(value) &&
  !Number.isNaN(Date.parse(value));

/** Whether a value is a valid date, such as 2026-12-21. @param {any} value */
export const isDay = (value) =>
  typeof value === "string" && value.length === 10 && new Date(`${value}T00:00Z`).toJSON()?.slice(0, 10) === value;

/** Formats a date as 21 Dec 2026, regardless of time zone. @param {string} text */
export const day = (text) => date(new Date(`${text}T12:00`), true);

/** Formats a local time as 2026-12-21 14:05:09, with milliseconds if nonzero. @param {string} time */
export function localTime(time) {
  const then = new Date(time);
  return `${dayOf(then)} ${clock(then)}${then.toISOString().slice(-5, -1).replace(".000", "")}`;
}

/** Formats a timestamp with date, milliseconds and time zone, for event details. @param {string} time */
export function exactly(time) {
  const then = new Date(time);
  const fraction = /\.(\d+)/.exec(time)?.[1]?.slice(0, 3).padEnd(3, "0") ?? "000";
  return `${date(then, true)}, ${clock(then)}.${fraction} ${zone(then)}`;
}

/** Formats a duration in one unit, or up to two if it is at least an hour. @param {number} milliseconds */
export function lasting(milliseconds) {
  const seconds = Math.abs(milliseconds) / 1000;
  if (seconds < 1) return `${Math.round(seconds * 1000)} ms`;
  if (seconds < 10) return `${Number(seconds.toFixed(1))} s`;
  if (seconds < 60) return `${Math.round(seconds)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 86400) return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
  const hours = Math.round(seconds / 3600); // rounded days would contradict the date beside them
  return `${count(Math.floor(hours / 24), "day")}${hours % 24 > 0 ? ` ${hours % 24} h` : ""}`;
}

/** @param {string} length @param {boolean} isLater @param {string | undefined} then */
function away(length, isLater, then) {
  if (then) return `${length} ${isLater ? "later" : "before"}`;
  return isLater ? `in ${length}` : `${length} ago`;
}

/**
 * Formats a relative time, such as "5 min ago" or "in 5 min".
 * @param {string} time @param {string} [then] the reference time; defaults to now
 */
export function distance(time, then) {
  const d = Date.parse(time) - (then ? Date.parse(then) : clusterTime());
  return away(lasting(d), d > 0, then);
}

/** Formats a relative date in days. @param {string} text such as 2026-12-21 @param {string} [then] */
export function daysAway(text, then) {
  const days = (Date.parse(text) - Date.parse(dayOf(new Date(then || clusterTime())))) / 86_400_000;
  if (days === 0) return then ? "that day" : "today";
  return away(count(Math.abs(days), "day"), days > 0, then);
}

/** Pads the fraction to nine digits, so that UTC timestamps sort lexicographically. @param {string} time */
const padded = (time) => time.replace(/(?:\.(\d+))?Z$/, (_, fraction = "") => `.${fraction.padEnd(9, "0")}`);

/**
 * Compares two UTC timestamps with nanosecond precision, which Date lacks.
 * @param {string} time @param {string} other
 */
export const isAfter = (time, other) => padded(time) > padded(other);

/** @param {number} bytes */
export function size(bytes) {
  for (const [unit, least] of /** @type {const} */ ([
    ["GB", 1 << 30],
    ["MB", 1 << 20],
    ["KB", 1 << 10],
  ])) {
    if (bytes >= least) return `${Number((bytes / least).toPrecision(3))} ${unit}`;
  }
  return count(bytes, "byte");
}

/** Joins names as "a, b and c". @param {string[]} names */
export const list = (names) => new Intl.ListFormat("en-GB").format(names);

/** The local date of a time, as 2026-12-21. @param {Date} time */
export const dayOf = (time) => new Date(time.getTime() - time.getTimezoneOffset() * 60_000).toISOString().slice(0, 10);

/** Truncates a text with an ellipsis. @param {string} text @param {number} most characters */
export const shortened = (text, most) =>
  text.length > most ? `${text.slice(0, most).replace(/[\ud800-\udbff]$/, "")}…` : text;

/**
 * Converts an inclusive time to the exclusive to_time parameter by adding a nanosecond. "" (now) is unchanged.
 * @param {string} time in UTC
 */
export function through(time) {
  const [, second, fraction = ""] = /^(.*?:\d\d:\d\d)(?:\.(\d{1,9}))?Z$/.exec(time) ?? [];
  if (!second) return time;
  const next = Number(fraction.padEnd(9, "0")) + 1;
  if (next === 1e9) return new Date(Date.parse(`${second}Z`) + 1000).toISOString();
  return `${second}.${String(next).padStart(9, "0")}Z`;
}
