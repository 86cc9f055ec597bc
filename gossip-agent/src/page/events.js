// Events by day, the newest first.

import { clock, day, el, find, setText } from "./dom.js";

const MAX_EVENTS = 200;

/** Events that deserve a colour. */
const TROUBLE = {
  "member-suspected": "suspect",
  accused: "suspect",
  warning: "suspect",
  lagged: "suspect",
  "member-failed": "dead",
  isolated: "dead",
  conflict: "dead",
};

/** Short sentences. The full text, with address and tags, is the title of the line. */
const SENTENCES = {
  "member-up": "is up",
  "member-suspected": "is suspect: a probe failed",
  "member-refuted": "refuted the suspicion",
  "member-failed": "is dead",
  "member-left": "has left",
};

const waiting = [];
/** The lines on the page, the oldest first. An agent repeats its last events on each new stream. */
const lines = new Map();
let latest = { day: null, list: null };

/** Adds an event. Many of them reach the page together. */
export function showEvent({ time, kind, text, member }) {
  const key = `${time} ${text}`;
  // Key changes appear in the keys panel.
  if (kind === "key" || lines.has(key)) return;
  if (!waiting.length) setTimeout(flush, 50);
  // The text of an update says what changed, after the name.
  const sentence = kind === "member-updated" ? text.slice(member.name.length + 1) : SENTENCES[kind];
  const subject = member && sentence ? el("span", {}, member.name) : undefined;
  const node = el("li", { "data-state": TROUBLE[kind], "data-kind": kind, title: text },
    el("time", { datetime: new Date(time).toISOString() }, clock(time)),
    el("span", {}, subject, subject ? ` ${sentence}` : text));
  lines.set(key, { node, subject, member });
  waiting.push([day(time), node]);
}

function flush() {
  for (const [day, node] of waiting.splice(0)) {
    if (latest.day !== day) {
      latest = { day, list: el("ol") };
      find("events").prepend(el("section", {}, el("h3", {}, day), latest.list));
    }
    latest.list.prepend(node);
  }
  for (const [key, { node }] of lines) {
    if (lines.size <= MAX_EVENTS) break;
    lines.delete(key);
    const list = node.parentElement;
    node.remove();
    if (!list.children.length) list.parentElement.remove();
  }
}

/** Disambiguates members that have the same name. */
export function nameSubjects(cluster) {
  for (const { subject, member } of lines.values()) if (subject) setText(subject, cluster.title(member));
}
