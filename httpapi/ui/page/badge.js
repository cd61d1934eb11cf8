// Status badges, which convey a state by both colour and shape, and warning notices.
import { h } from "./dom.js";

/** @typedef {"good" | "going" | "warn" | "bad" | "plain"} Tone */

/** @param {string} text @param {Tone} [tone] */
export const badge = (text, tone = "plain") => h("bdi", { class: `badge ${tone}` }, text);

/** Colours for common status words in application data. Other words are uncoloured. @type {[Tone, RegExp][]} */
const usual = [
  [
    "good",
    /^(active|approved|completed?|confirmed|delivered|done|fulfilled|ok|paid|resolved|settled|succeeded|success)$/,
  ],
  ["bad", /^(blocked|damaged|declined|denied|error|failed|lost|overdue|refused|rejected|stuck)$/],
  ["warn", /^(delayed|disputed|escalated|expired|held|late|on hold|paused|suspended|unpaid)$/],
  ["going", /^(booked|new|open|pending|placed|processing|running|sent|shipped|(in|out for|waits|waiting)\b.*)$/],
];

/** A badge for a status value in a row. @param {string} text */
export function stateBadge(text) {
  const words = text.toLowerCase().replace(/[_-]/g, " ");
  return badge(text, usual.find(([, form]) => form.test(words))?.[0]);
}

/** @param {import("./dom.js").Child[] | undefined} sentences Falsy entries are omitted. */
export const warnings = (sentences) => sentences?.map((text) => text && h("p", { class: "notice" }, text));
