// Members that are suspect or dead, and why; and everything about one member.

import { GLYPHS } from "./cluster.js";
import { count, el, facts, fill, find, lasting, list, setText } from "./dom.js";

/** Number of failure cards above the map, on a phone and elsewhere. */
const FEW = 3;
const MANY = 6;

const CONNECTIONS = {
  accepted: " Its host accepted a connection, so the process may be stalled.",
  refused: " Its host refused a connection.",
  closed: " A connection to it was closed without an ack.",
  unanswered: " A connection attempt went unanswered.",
};

/** Shows the latest failures above the map. */
export function showVerdicts(cluster, open) {
  const accused = cluster.accused();
  const limit = matchMedia("(max-width: 40rem)").matches ? FEW : MANY;
  const data = accused.map((member) => {
    const { id, status, since } = member;
    return [id, cluster.title(member), status, since, cluster.verdicts.get(id)?.text];
  });
  const section = find("verdicts");
  section.hidden = !accused.length;
  fill(section, data, () => {
    const cards = accused.slice(0, limit).map((member) => card(member, cluster, open));
    const more = accused.length - limit;
    return more > 0 ? [...cards, el("p", { class: "quiet" }, `${count(more, "other")} on the map`)] : cards;
  });
}

function card({ id, name, status, since }, cluster, open) {
  const title = cluster.title({ id, name });
  return el("article", { "data-state": status, "data-member": name },
    el("span", { class: "glyph", "aria-hidden": "true" }, GLYPHS[status]),
    el("h2", {}, el("button", { type: "button", class: "plain", onclick: () => open(id) }, title)),
    el("p", { class: "quiet" }, ...lasting(status, since)),
    el("p", { class: "why" }, sentence(cluster.verdicts.get(id))));
}

/** Returns in a sentence why a member is suspect or dead. */
function sentence(why) {
  if (!why) return "Loading the reason…";
  const { accusers, suspected_s: suspected, declared_s: declared } = why;
  const respite = declared === undefined ? 0 : suspected - declared;
  const proof = respite >= 0.1 ? ` It had ${respite.toFixed(1)}\u00a0s to refute the suspicion.` : "";
  const connection = CONNECTIONS[why.connection] ?? "";
  if (why.presumed) return `Presumed dead while this agent was isolated.${connection}`;
  if (!accusers.length) return "Reported by other members.";
  return `It did not respond to probes from ${list(accusers)}.${proof}${connection}`;
}

/** Opens the dialog with a member's details. */
export async function openMember(cluster, id) {
  const sheet = find("member");
  const member = cluster.members.get(id);
  if (!member) return;
  const { name, status, since, address, tags, epoch, rtt_ms: rtt } = member;
  const isAccused = ["suspect", "dead"].includes(status);
  const why = el("p", {}, isAccused ? sentence(cluster.verdicts.get(id)) : "");
  const evidence = el("p", { class: "evidence" });
  const pairs = Object.entries(tags).map(([key, value]) => el("li", {}, `${key}=${value}`));
  const close = el("button", { type: "button", class: "plain close", onclick: () => sheet.close() }, "Close");
  sheet.replaceChildren(
    el("div", { class: "head" }, el("h2", { id: "member-title" }, name), close),
    el("p", { class: "state", "data-state": status },
      el("span", { class: "glyph", "aria-hidden": "true" }, GLYPHS[status]), el("span", {}, ...lasting(status, since))),
    why,
    evidence,
    el("dl", { class: "facts" }, ...facts([
      ["Address", address],
      ["RTT", rtt === undefined ? undefined : `${rtt.toFixed(2)} ms`],
      ["ID", id],
      ["Epoch", String(epoch), "Increases each time the node starts"],
    ])),
    el("h3", {}, "Tags"),
    pairs.length ? el("ul", { class: "tags" }, ...pairs) : el("p", { class: "quiet" }, "No tags."));
  if (!sheet.open) sheet.showModal();
  if (!isAccused) return;
  try {
    const verdict = await cluster.why(id);
    setText(why, sentence(verdict));
    setText(evidence, verdict.text);
  } catch (error) {
    setText(why, error.message);
  }
}

/** Closes the dialog on a click outside it. */
export function prepareSheet() {
  const sheet = find("member");
  sheet.addEventListener("click", (event) => event.target === sheet && sheet.close());
}
