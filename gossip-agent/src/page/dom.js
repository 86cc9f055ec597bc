// DOM and formatting helpers. Text from members only ever becomes text nodes, never HTML.

export const find = (id) => document.getElementById(id);

/** Creates an element. `on...` properties are listeners, the others attributes. */
export function el(tag, properties = {}, ...children) {
  const node = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (name.startsWith("on")) node.addEventListener(name.slice(2), value);
    else if (value !== undefined && value !== false) node.setAttribute(name, value === true ? "" : value);
  }
  node.append(...children.filter((child) => child !== undefined));
  return node;
}

/** Sets a text if it differs, so that a live region announces only changes. */
export function setText(node, text) {
  if (node.textContent !== text) node.textContent = text;
}

/** Rebuilds an element only if its data has changed, which preserves the focus and the selection. */
export function fill(node, data, build) {
  const key = JSON.stringify(data);
  if (node.dataset.key === key) return;
  node.dataset.key = key;
  node.replaceChildren(...build());
}

/** Returns a definition list. */
export function facts(pairs) {
  const shown = pairs.filter(([, value]) => value !== undefined && value !== "");
  return shown.map(([name, value, title]) => el("div", { title }, el("dt", {}, name), el("dd", {}, value)));
}

/** Returns a table. Each cell is a list of children, and the first cell of a row is its header. */
export function table(titles, rows) {
  const head = el("tr", {}, ...titles.map((title) => el("th", { scope: "col" }, title)));
  const line = ([first, ...rest]) => el("tr", {}, el("th", { scope: "row" }, ...first), ...rest.map((cell) => el("td", {}, ...cell)));
  return el("table", {}, el("thead", {}, head), el("tbody", {}, ...rows.map(line)));
}

export const sleep = (time) => new Promise((resume) => setTimeout(resume, time));

/** Waits until the tab is visible. */
export async function untilVisible() {
  if (document.hidden) await new Promise((shown) => document.addEventListener("visibilitychange", shown, { once: true }));
}

const STEPS = [[86_400, "d"], [3_600, "h"], [60, "min"], [1, "s"]];

/** Returns a duration in its largest unit: `12 s`, `3 min`. */
export function duration(seconds) {
  const [size, unit] = STEPS.find(([size]) => seconds >= size) ?? [1, "s"];
  return `${Math.floor(Math.max(0, seconds) / size)}\u00a0${unit}`;
}

/** Returns for how long something has been so, since a moment of this page's clock. */
export function lasting(state, since) {
  return [`${state} for `, el("time", { "data-since": since }, duration((Date.now() - since) / 1000))];
}

setInterval(() => {
  for (const node of document.querySelectorAll("time[data-since]")) {
    setText(node, duration((Date.now() - node.dataset.since) / 1000));
  }
}, 1000);

export const count = (number, one, many = `${one}s`) => `${number} ${number === 1 ? one : many}`;

/** Turns a message of the agent into a sentence. */
export const sentence = (words) => `${words.charAt(0).toUpperCase()}${words.slice(1)}.`;

/** Returns names as a part of a sentence: `anna, ben and carol`. */
export function list(names) {
  const most = names.slice(0, -1);
  return most.length ? `${most.join(", ")} and ${names.at(-1)}` : (names[0] ?? "");
}

export const clock = (time) => new Date(time).toLocaleTimeString([], { hour12: false });

export const day = (time) => new Date(time).toLocaleDateString([], { weekday: "long", day: "numeric", month: "long" });

/** Returns bytes of the API as text. */
export const text = (bytes) => bytes.text ?? `base64:${bytes.base64}`;

/** Returns a long text's beginning. */
export const brief = (text, length) => (text.length > length ? `${text.slice(0, length)}…` : text);

/** Returns a command that asks the agent of this page, ready to be pasted into a shell. */
export function command(verb, ...words) {
  const quote = (word) => (/^[\w./:@%+=,-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`);
  const end = words.some((word) => word.startsWith("-")) ? ["--"] : [];
  return el("code", {}, ["gossip", verb, "--agent", location.origin, ...end, ...words.map(quote)].join(" "));
}
