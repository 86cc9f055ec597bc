// The map: members by zone, as cards, names or dots, whichever fits their number.

import { GLYPHS, STATES } from "./cluster.js";
import { count, el, fill, find, lasting, setText } from "./dom.js";

/** Most members that are shown as cards, and as names. */
const MAX_CARDS = 30;
const MAX_NAMES = 150;

/** Number of members at which the search box appears. */
const SEARCH_THRESHOLD = 12;
const NO_ZONE = "no zone";

export class Chart {
  #open;
  #tiles = new Map();
  #order = "";
  #state = null;
  #cluster;

  /** `open` is called with the id of a member that the reader chooses. */
  constructor(cluster, open) {
    this.#cluster = cluster;
    this.#open = open;
    find("find").addEventListener("input", () => this.show());
    find("zones").addEventListener("keydown", (event) => this.#step(event));
  }

  show() {
    const members = [...this.#cluster.members.values()];
    this.#legend(members);
    find("finder").hidden = members.length < SEARCH_THRESHOLD && !find("find").value;
    const words = find("find").value.toLowerCase().split(/\s+/).filter(Boolean);
    const shown = members.filter((member) => {
      const text = searchable(member);
      return (!this.#state || member.status === this.#state) && words.every((word) => text.includes(word));
    });
    const size = shown.length <= MAX_CARDS ? "cards" : shown.length <= MAX_NAMES ? "names" : "dots";
    find("zones").dataset.size = size;
    for (const id of this.#tiles.keys()) {
      if (!this.#cluster.members.has(id)) this.#tiles.delete(id);
    }
    for (const member of shown) this.#fill(member, size);
    this.#arrange(shown, members.length);
  }

  /** Shows the states that members are in. One alone needs no choice. */
  #legend(members) {
    const numbers = STATES.map((state) => [state, members.filter(({ status }) => status === state).length]);
    const shown = numbers.filter(([state, number]) => number || this.#state === state);
    const legend = find("legend");
    legend.hidden = shown.length < 2;
    fill(legend, [shown, this.#state], () => shown.map(([state, number]) => {
      const choose = () => {
        this.#state = this.#state === state ? null : state;
        this.show();
        legend.querySelector(`[data-state=${state}]`)?.focus();
      };
      const pressed = String(this.#state === state);
      const face = el("span", { class: "glyph", "aria-hidden": "true" }, GLYPHS[state]);
      const label = el("span", {}, `${number} ${state}`);
      return el("button", { type: "button", "data-state": state, "aria-pressed": pressed, onclick: choose }, face, label);
    }));
  }

  /** Writes a member's tile, if something about it changed. */
  #fill(member, size) {
    const { id, status, since, rtt_ms: rtt, is_self: self, isFromEvent } = member;
    const name = this.#cluster.title(member);
    let tile = this.#tiles.get(id);
    if (!tile) {
      tile = el("button", { type: "button", tabindex: "-1", onclick: () => this.#open(id) });
      this.#tiles.set(id, tile);
    }
    const { state: before } = tile.dataset;
    const data = [name, status, since, self, size, size === "cards" && rtt?.toFixed(1)];
    fill(tile, data, () => {
      tile.dataset.state = status;
      const about = el("span", {}, ...lasting(status, since));
      tile.ariaLabel = `${name}, ${about.textContent}${self ? ", this agent" : ""}`;
      tile.title = size === "cards" ? "" : `${name}, ${status}`;
      const speed = self ? "this agent" : status === "up" && rtt !== undefined ? `${rtt.toFixed(1)} ms` : undefined;
      const face = el("span", { class: "glyph" }, GLYPHS[status]);
      const title = el("span", { class: "name" }, name);
      const more = el("span", { class: "about" }, about, speed && el("span", {}, speed));
      return { cards: [face, title, more], names: [face, title], dots: [face] }[size];
    });
    if (isFromEvent && before && before !== status) {
      const duration = prefersReducedMotion() ? 0 : 1600;
      tile.animate?.([{ outlineColor: "currentColor" }, { outlineColor: "transparent" }], { duration });
    }
  }

  /** Puts the tiles into their zones, if the order changed. The focus stays where it is. */
  #arrange(shown, all) {
    const zones = Map.groupBy(shown, ({ tags }) => tags.zone || NO_ZONE);
    const sorted = [...zones].sort(([a], [b]) => (a === NO_ZONE) - (b === NO_ZONE) || compare(a, b));
    for (const [, members] of sorted) members.sort((a, b) => compare(a.name, b.name) || compare(a.id, b.id));
    const order = JSON.stringify(sorted.map(([zone, members]) => [zone, members.map(({ id }) => id)]));
    if (order === this.#order && shown.length) return;
    this.#order = order;
    const focused = document.activeElement;
    const parts = sorted.map(([zone, members]) => {
      const head = el("h3", {}, el("span", {}, zone), el("span", { class: "quiet" }, ` ${members.length}`));
      const tiles = members.map(({ id }) => el("li", {}, this.#tiles.get(id)));
      const isOnly = sorted.length === 1 && zone === NO_ZONE;
      return el("section", { class: "zone" }, isOnly ? undefined : head, el("ul", {}, ...tiles));
    });
    const none = all ? "No members match." : "No members yet.";
    find("zones").replaceChildren(...(parts.length ? parts : [el("p", { class: "quiet" }, none)]));
    const tiles = this.#visible();
    const entry = tiles.includes(focused) ? focused : tiles[0];
    for (const tile of tiles) tile.tabIndex = tile === entry ? 0 : -1;
    if (entry && entry === focused) entry.focus({ preventScroll: true });
    setText(find("map-title"), shown.length === all ? "Members" : `${count(shown.length, "member")} of ${all}`);
  }

  #visible() {
    return [...find("zones").querySelectorAll("button")];
  }

  #step(event) {
    const tiles = this.#visible();
    const at = tiles.indexOf(document.activeElement);
    const steps = { ArrowRight: at + 1, ArrowDown: at + 1, ArrowLeft: at - 1, ArrowUp: at - 1, Home: 0, End: tiles.length - 1 };
    const to = tiles[steps[event.key]];
    if (at < 0 || !to) return;
    event.preventDefault();
    tiles[at].tabIndex = -1;
    to.tabIndex = 0;
    to.focus();
  }
}

const prefersReducedMotion = () => matchMedia("(prefers-reduced-motion: reduce)").matches;

const compare = (a, b) => a.localeCompare(b, undefined, { numeric: true });

function searchable({ id, name, address, status, tags }) {
  const pairs = Object.entries(tags).map(([key, value]) => `${key}=${value}`);
  return [id, name, address, status, ...pairs].join(" ").toLowerCase();
}
