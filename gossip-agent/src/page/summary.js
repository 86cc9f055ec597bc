// The cluster in one sentence, the time that the last change took to reach all members, and a few figures.

import { getJson } from "./api.js";
import { count, duration, find, list, setText, sleep } from "./dom.js";
import { showProblems } from "./problems.js";

/** Minimum milliseconds between polls while the cluster converges. It grows to a tenth of the elapsed time. */
const POLL_INTERVAL = 150;

/** Milliseconds between two measurements of one change. Each one queries all members. */
const MEASURE_INTERVAL = 2_000;

/** Milliseconds after which a member without the update counts as having missed it. */
const SPREAD_TIMEOUT = 10_000;

/** Length of a name up to which it stays on one line of the headline. */
const SHORT = 16;

const CHANGES = ["member-up", "member-updated", "member-failed", "member-left"];

export class Summary {
  #cluster;
  #info = null;
  #changed = null;
  #subject = null;
  #spread = null;

  constructor(cluster) {
    this.#cluster = cluster;
  }

  /** Measures how fast a change reaches all members, once they have converged. */
  onEvent({ kind, member }) {
    if (!CHANGES.includes(kind)) return;
    const measures = this.#changed !== null;
    this.#changed = performance.now();
    this.#subject = member.id;
    this.#spread = null;
    if (!measures) this.#measure();
  }

  async #measure() {
    try {
      let heard, isKnown;
      do {
        heard = this.#changed;
        isKnown = false;
        await sleep(Math.max(this.#spread ? MEASURE_INTERVAL : POLL_INTERVAL, (performance.now() - heard) / 10));
        this.#info = await getJson("/v1/info");
        if (!this.#info.settled) continue;
        this.#spread = await getJson(`/v1/members/${this.#subject}/spread`);
        isKnown = this.#spread.known === this.#spread.asked || performance.now() - heard > SPREAD_TIMEOUT;
      } while (!isKnown || heard !== this.#changed);
    } catch {
      this.#spread = null; // the link says that the agent is gone
    }
    this.#changed = null;
    this.show();
  }

  async refresh() {
    this.#info = await getJson("/v1/info");
    this.show();
  }

  /** Marks the title of a page without an agent: a hidden tab shows nothing else. */
  lose() {
    document.title = `(!) ${this.#info?.cluster || "gossip"}`;
  }

  show() {
    setText(find("summary"), this.#sentence());
    const info = this.#info;
    if (!info) return;
    setText(find("agreement"), this.#agreement());
    setText(find("place"), `${info.cluster || "unnamed cluster"}, seen by ${info.name}`);
    const { suspect = 0, dead = 0 } = info.members;
    const { problems } = info;
    document.title = `${suspect + dead + problems.length ? "(!) " : ""}${info.cluster || "gossip"}`;
    const rtts = this.#cluster.inState("up").flatMap(({ rtt_ms: rtt }) => (rtt === undefined ? [] : [rtt]));
    const median = rtts.sort((a, b) => a - b)[Math.floor(rtts.length / 2)];
    setText(find("health"), problems.length ? count(problems.length, "problem") : "good");
    showProblems(problems);
    setText(find("round-trip"), median === undefined ? "–" : `${median.toFixed(1)} ms`);
    setText(find("uptime"), duration(info.uptime_s));
    setText(find("address"), info.address);
  }

  #sentence() {
    const cluster = this.#cluster;
    const up = cluster.inState("up").length;
    const all = up + cluster.inState("suspect", "dead").length;
    if (!all) return "Loading the cluster…";
    if (this.#info?.isolated) return "This agent cannot reach any other member.";
    if (up === all) return all === 1 ? "This agent is the only member." : `All ${all} members are up.`;
    const parts = ["dead", "suspect"].flatMap((state) => {
      const names = cluster.inState(state).map((member) => unbroken(cluster.title(member)));
      if (!names.length) return [];
      return `${names.length <= 2 ? list(names) : names.length} ${names.length === 1 ? "is" : "are"} ${state}`;
    });
    return `${up} of ${count(all, "member")} ${up === 1 ? "is" : "are"} up; ${parts.join(", ")}.`;
  }

  #agreement() {
    if (this.#info.problems.length) return `This agent has ${count(this.#info.problems.length, "problem")}.`;
    if (this.#cluster.inState("suspect").length) {
      return "A suspect member is marked as dead unless it refutes the suspicion in time.";
    }
    if (!this.#info.settled) return "The cluster is still converging.";
    const others = this.#cluster.inState("up", "leaving").length - 1;
    if (others < 1) return "Other agents appear here once they join.";
    return `The cluster has converged, as seen by this agent. ${this.#propagation()}`;
  }

  /** Describes how fast the last change reached the other members. */
  #propagation() {
    if (!(this.#spread?.known > 1)) return "";
    const { member, asked, known, took_ms: took } = this.#spread;
    const others = known === asked ? `all ${known} other members` : `${known} of ${asked} other members`;
    if (took === undefined) return `An update about ${member.name} reached ${others}.`;
    const time = took < 1000 ? `${Math.max(1, Math.round(took))} ms` : `${(took / 1000).toFixed(1)} s`;
    return `An update about ${member.name} reached ${others} within ${time}.`;
  }
}

/** Keeps a short name in one piece: hyphens break lines. */
const unbroken = (name) => (name.length <= SHORT ? name.replaceAll("-", "-\u2060") : name);
