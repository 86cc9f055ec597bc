// The members as the agent sees them, and why it marks some as suspect or dead.

import { getJson } from "./api.js";

export const STATES = ["up", "leaving", "suspect", "dead", "left"];
export const GLYPHS = { up: "", leaving: "→", suspect: "?", dead: "×", left: "–" };

/** Maximum number of failure reasons that the page fetches automatically. */
const MAX_VERDICTS = 12;

/** Milliseconds by which two responses may differ about the same moment. */
const JITTER = 2_000;

export class Cluster {
  members = new Map();
  verdicts = new Map();
  #changed;
  #due = false;
  /** The names that several members have. */
  #duplicateNames = new Set();
  /** For each pending member list request, the events received since it was sent. */
  #pendingRefreshes = new Set();

  /** `changed` is called at most once per frame. */
  constructor(changed) {
    this.#changed = changed;
  }

  /** Fetches all members. The response may predate events that arrived before it, so those are reapplied. */
  async refresh() {
    const events = [];
    this.#pendingRefreshes.add(events);
    try {
      const members = await getJson("/v1/members?stale=true");
      this.members = new Map(members.map((member) => [member.id, this.#date(member)]));
      events.forEach((event) => this.#apply(event));
    } finally {
      this.#pendingRefreshes.delete(events);
    }
    this.#notify();
  }

  onEvent(event) {
    for (const events of this.#pendingRefreshes) events.push(event);
    this.#apply(event);
    this.#notify();
  }

  #apply({ kind, id, member }) {
    if (kind === "member-forgotten") this.members.delete(id);
    else if (member) this.members.set(member.id, { ...this.#date(member), isFromEvent: true });
  }

  /** Adds the time at which a member entered its status, ignoring the latency jitter between responses. */
  #date(member) {
    const since = Date.now() - member.since_s * 1000;
    const known = this.members.get(member.id);
    const isSame = known?.status === member.status && Math.abs(known.since - since) < JITTER;
    return { ...member, since: isSame ? known.since : since };
  }

  inState(...states) {
    return [...this.members.values()].filter((member) => states.includes(member.status));
  }

  /** Returns the name of a member, with its short id if others have the same name. */
  title({ id, name }) {
    return this.#duplicateNames.has(name) ? `${name} (${id.slice(0, 8)})` : name;
  }

  /** Returns the suspect and dead members, most recent first. */
  accused() {
    return this.inState("suspect", "dead").sort((a, b) => b.since - a.since);
  }

  /** Fetches why members are suspect or dead. More members may confirm a suspicion while it lasts. */
  async learnVerdicts() {
    const accused = this.accused().slice(0, MAX_VERDICTS);
    const unknown = accused.filter(({ id, status }) => {
      return status === "suspect" || this.verdicts.get(id)?.member.status !== status;
    });
    await Promise.allSettled(unknown.map(({ id }) => this.why(id)));
    for (const id of this.verdicts.keys()) {
      if (!["suspect", "dead"].includes(this.members.get(id)?.status)) this.verdicts.delete(id);
    }
    if (unknown.length) this.#notify();
  }

  async why(id) {
    const why = await getJson(`/v1/members/${encodeURIComponent(id)}/why`);
    this.verdicts.set(id, why);
    return why;
  }

  #notify() {
    if (this.#due) return;
    this.#due = true;
    setTimeout(() => {
      this.#due = false;
      const names = [...this.members.values()].map(({ name }) => name).sort();
      this.#duplicateNames = new Set(names.filter((name, at) => name === names[at + 1]));
      this.#changed();
    }, 50);
  }
}
