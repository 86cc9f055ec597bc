// Which members cannot reach which others. Every agent probes every member, so this runs only on a click.

import { getJson } from "./api.js";
import { clock, count, el, find, list, setText } from "./dom.js";

/** Number of names in a list beyond which it counts the rest. */
const MAX_NAMES = 8;

/** What a member did not do, and why. */
const NOTES = {
  "older-version": "did not probe (older version)",
  "not-an-agent": "did not probe (not an agent)",
  "no-topics": "did not probe and cannot be probed (no topics)",
  "not-sampled": "did not probe (not in the random sample of 101 members)",
  "no-report": "did not report in time",
};

export function prepareReachability() {
  const button = find("reach");
  const result = find("reachability");
  button.addEventListener("click", async () => {
    button.disabled = true;
    setText(result, "The members are probing each other…");
    try {
      const reports = await getJson("/v1/reachability", 60_000);
      const lines = findings(reports).map((line) => el("li", {}, line));
      result.replaceChildren(el("p", {}, `${clock(Date.now())}: ${summary(reports)}.`));
      if (lines.length) result.append(el("ul", {}, ...lines));
    } catch (error) {
      setText(result, error.message);
    }
    button.disabled = false;
  });
}

function summary(reports) {
  const sum = (number) => reports.reduce((total, { links }) => total + number(links), 0);
  const working = sum((links) => links.working) / 2;
  const unprobed = sum((links) => links.unprobed) / 2;
  const all = working + unprobed + sum((links) => links.missing.length + links.small_only.length);
  if (!all) return "There is no other live member";
  if (all === working) return `All ${reports.length} live members reach each other`;
  const rest = unprobed ? `, ${unprobed} not probed` : "";
  return `${working} of ${count(all, "link")} ${working === 1 || all === 1 ? "works" : "work"}${rest}`;
}

/** Returns one line for each finding, which names all members that have it. */
function findings(reports) {
  const lines = (finding, [one, many] = ["", ""]) => {
    const groups = new Map();
    for (const report of reports) {
      const text = finding(report);
      if (text) groups.set(text, [...(groups.get(text) ?? []), report.name]);
    }
    return [...groups].map(([text, members]) => `${names(members)} ${members.length === 1 ? one : many}${text}.`);
  };
  return [
    ...lines(({ links }) => names(links.missing), ["has no link to ", "have no link to "]),
    ...lines(({ links }) => names(links.small_only),
      ["loses full-size datagrams to or from ", "lose full-size datagrams to or from "]),
    ...lines(note),
  ];
}

function note({ answered, probing, links }) {
  if (answered || probing === "no-topics") return NOTES[probing];
  // Missing links explain the silence.
  return links.missing.length ? undefined : "did not report (no answer)";
}

function names(all) {
  const shown = MAX_NAMES / 2;
  return list(all.length <= MAX_NAMES ? all : [...all.slice(0, shown), `${all.length - shown} others`]);
}
