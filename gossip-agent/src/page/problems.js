// The agent's current problems, which it computes itself.

import { el, fill, find, sentence } from "./dom.js";

export function showProblems(problems) {
  const section = find("problems");
  section.hidden = !problems.length;
  fill(section, problems, () => problems.map(card));
}

function card({ code, cause, action }) {
  return el("article", { "data-state": "suspect", "data-code": code },
    el("span", { class: "glyph", "aria-hidden": "true" }, "!"),
    el("h2", {}, code),
    el("p", { class: "why" }, ...withCode(sentence(cause))),
    el("p", { class: "why" }, el("strong", {}, "Next step: "), ...withCode(`${action}.`)));
}

/** Turns the parts between backticks into code. */
const withCode = (text) => text.split("`").map((part, index) => (index % 2 ? el("code", {}, part) : part));
