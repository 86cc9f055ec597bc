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
    el("p", { class: "why" }, sentence(cause)),
    el("p", { class: "why" }, el("strong", {}, "Next step: "), `${action}.`));
}
