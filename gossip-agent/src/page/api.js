// Requests to the agent that serves this page.

import { sentence } from "./dom.js";

const IDLE_TIMEOUT = 45_000; // the agent sends keep-alives more often than this
const TOKEN_KEY = "gossip-token";
let token = loadToken();
takeTokenFromLink();
addEventListener("hashchange", () => takeTokenFromLink() && location.reload());

/** A failed request. `status` is the HTTP status, if the agent responded. */
export class Failure extends Error {
  constructor(reason, status) {
    super(reason);
    this.status = status;
  }
}

function loadToken() {
  try {
    return sessionStorage.getItem(TOKEN_KEY) ?? "";
  } catch {
    return ""; // storage is switched off
  }
}

/** Takes the token from a link of `gossip ui`, and removes it from the address bar. Returns whether there was one. */
function takeTokenFromLink() {
  const linked = new URLSearchParams(location.hash.slice(1)).get("token");
  if (linked === null) return false;
  setToken(linked);
  history.replaceState(null, "", location.pathname + location.search);
  return true;
}

export function setToken(value) {
  token = value;
  try {
    sessionStorage.setItem(TOKEN_KEY, value);
  } catch {
    // The token then lasts as long as the page.
  }
}

export const hasToken = () => token !== "";

async function request(path, signal) {
  // A browser sends no other characters in a header.
  if (/[^ -~]/.test(token)) throw new Failure("A token cannot contain these characters. Copy it again.", 401);
  const headers = token ? { authorization: `Bearer ${token}` } : {};
  const reply = await fetch(path, { headers, signal, cache: "no-store" }).catch(unanswered);
  if (reply.ok) return reply;
  const body = await reply.json().catch(() => ({}));
  throw new Failure(sentence(body.error ?? `the agent returned status ${reply.status}`), reply.status);
}

function unanswered() {
  throw new Failure("The agent is not responding.");
}

export async function getText(path, timeout = 10_000) {
  return (await request(path, AbortSignal.timeout(timeout))).text().catch(unanswered);
}

export const getJson = async (path, timeout) => JSON.parse(await getText(path, timeout));

/**
 * Calls `onEvent` with each message of a stream until it ends, fails or is silent for too long. `opened` gets the time
 * at which it begins, by the agent's clock.
 */
export async function streamEvents(path, { opened = () => {}, onEvent, signal }) {
  const end = new AbortController();
  signal?.addEventListener("abort", () => end.abort(), { once: true });
  let timer = setTimeout(() => end.abort(), IDLE_TIMEOUT);
  try {
    const reply = await request(path, end.signal);
    opened(Date.parse(reply.headers.get("date")));
    const reader = reply.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ; ) {
      const { value, done } = await reader.read().catch(unanswered);
      if (done) return;
      clearTimeout(timer);
      timer = setTimeout(() => end.abort(), IDLE_TIMEOUT);
      const parts = (rest + value.replaceAll("\r", "")).split("\n\n");
      rest = parts.pop();
      for (const part of parts) {
        const lines = part.split("\n").filter((line) => line.startsWith("data:"));
        if (lines.length) onEvent(JSON.parse(lines.map((line) => line.slice(5)).join("\n")));
      }
    }
  } finally {
    clearTimeout(timer);
  }
}
