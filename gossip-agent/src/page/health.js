// The services whose health checks fail. Each agent keeps the reasons in keys of its own.

import { getJson } from "./api.js";
import { brief, command, count, el, fill, find, text } from "./dom.js";

const PREFIX = "gossip/health/";

/** Number of checks above the map. */
const SHOWN = 6;

/** Longest part of a reason that is shown. */
const LONGEST = 200;

let failures = [];

export async function refreshChecks(cluster, open) {
  const keys = await getJson(`/v1/kv?stale=true&prefix=${PREFIX}`);
  failures = keys.map(({ key, value, owner }) => ({ id: owner, tag: text(key).slice(PREFIX.length), reason: text(value) }));
  showChecks(cluster, open);
}

/** Shows the failing checks of live members. The keys of a dead member outlast it. */
export function showChecks(cluster, open) {
  const live = failures.flatMap((failure) => {
    const member = cluster.members.get(failure.id);
    return ["up", "suspect"].includes(member?.status) ? [{ ...failure, title: cluster.title(member) }] : [];
  });
  const section = find("checks");
  section.hidden = !live.length;
  fill(section, live, () => {
    const cards = live.slice(0, SHOWN).map((failure) => card(failure, open));
    const more = live.length - SHOWN;
    return more > 0 ? [...cards, el("p", { class: "quiet" }, `${count(more, "other")}: `, command("kv ls", PREFIX))] : cards;
  });
}

function card({ id, title, tag, reason }, open) {
  return el("article", { "data-state": "suspect" },
    el("span", { class: "glyph", "aria-hidden": "true" }, "!"),
    el("h2", {}, el("button", { type: "button", class: "plain", onclick: () => open(id) }, `${tag} on ${title}`)),
    el("p", { class: "quiet" }, "health check is failing"),
    el("p", { class: "why" }, brief(reason, LONGEST)));
}
