// The web UI. It polls the agent that serves it, and subscribes to its events.

import { Failure, getJson, hasToken, setToken, streamEvents } from "./api.js";
import { Cluster } from "./cluster.js";
import { find, setText, sleep, untilVisible } from "./dom.js";
import { nameSubjects, showEvent } from "./events.js";
import { refreshChecks, showChecks } from "./health.js";
import { refreshKeys } from "./keys.js";
import { refreshLeases } from "./leases.js";
import { Chart } from "./map.js";
import { prepareReachability } from "./reachability.js";
import { refreshSeal } from "./seal.js";
import { Summary } from "./summary.js";
import { prepareTopic } from "./topic.js";
import { refreshTraffic } from "./traffic.js";
import { openMember, prepareSheet, showVerdicts } from "./verdicts.js";

const RETRY_INTERVAL = 1_000;
const POLL_INTERVAL = 200;

/** Milliseconds between title updates in a hidden tab. */
const TITLE_INTERVAL = 15_000;

const cluster = new Cluster(show);
const open = (id) => openMember(cluster, id);
const chart = new Chart(cluster, open);
const summary = new Summary(cluster);
let haveKeysChanged = true;

function show() {
  chart.show();
  showVerdicts(cluster, open);
  showChecks(cluster, open);
  nameSubjects(cluster);
  summary.show();
}

function link(state, text) {
  const node = find("link");
  node.dataset.state = state;
  setText(node, text);
  find("main").classList.toggle("stale", state === "lost");
}

/** Shows or clears the reason why the agent rejects the page's requests. */
function showRefusal({ message, status } = {}) {
  const advice = status === 403 ? " To use another host name, start the agent with a token." : "";
  find("refusal").hidden = !status;
  setText(find("refusal"), status ? `The agent rejected the request. ${message}${advice}` : "");
  find("main").hidden = Boolean(status) && !cluster.members.size;
}

/** Shows the form for the token, and waits until it is sent. */
async function login(reason) {
  const form = find("login");
  showRefusal();
  form.hidden = false;
  find("main").hidden = true;
  link("waiting", "locked");
  setText(find("refused"), hasToken() ? reason : "");
  find("token").focus();
  await new Promise((sent) => {
    form.onsubmit = (event) => {
      event.preventDefault();
      sent();
    };
  });
  setToken(find("token").value.trim());
  form.hidden = true;
  find("main").hidden = false;
}

/** Streams events only while the tab is visible, because all tabs share a few connections to the agent. */
async function live() {
  let stream = null;
  document.addEventListener("visibilitychange", () => document.hidden && stream?.abort());
  for (;;) {
    await untilVisible();
    stream = new AbortController();
    const failure = await followEvents(stream.signal).catch((error) => error);
    if (failure && !(failure instanceof Failure)) reportError(failure);
    if (stream.signal.aborted) {
      link("waiting", "catching up");
    } else if (failure?.status === 401) {
      await login(failure.message);
    } else {
      showRefusal(failure);
      summary.lose();
      link("lost", `${failure?.status ? "rejected" : "no response"}, retrying`);
      await sleep(RETRY_INTERVAL);
    }
  }
}

/** Streams events. The member list is fetched after the stream opens, so no change is missed. */
async function followEvents(signal) {
  let openedAt;
  let isOpen = true;
  const onEvent = (event) => {
    showEvent(event);
    // The stream starts with past events, which the member list already reflects.
    if (event.time < openedAt) return;
    cluster.onEvent(event);
    summary.onEvent(event);
    if (["lagged", "key"].includes(event.kind) || event.kind.startsWith("member-")) haveKeysChanged = true;
    if (event.kind === "lagged") refreshMembers();
    if (["member-suspected", "member-failed"].includes(event.kind)) refreshVerdicts();
  };
  const opened = async (time) => {
    openedAt = time;
    haveKeysChanged = true;
    showRefusal();
    await refreshMembers();
    if (isOpen) link("live", "live");
  };
  try {
    await streamEvents("/v1/events?last=100", { opened, onEvent, signal });
  } finally {
    isOpen = false;
  }
}

const refreshMembers = quietly(() => cluster.refresh());
const refreshVerdicts = quietly(() => cluster.learnVerdicts());

/** Fetches the keys if they or their owners have changed, or while one has a TTL. */
async function refreshChangedKeys() {
  if (!haveKeysChanged) return;
  haveKeysChanged = false;
  const [hasTtl] = await Promise.all([refreshKeys(cluster), refreshChecks(cluster, open)]).catch((error) => {
    haveKeysChanged = true;
    throw error;
  });
  haveKeysChanged ||= hasTtl;
}

/** Wraps a task to ignore failed requests, which the connection indicator already reports. */
function quietly(task) {
  return () => task().catch((error) => error instanceof Failure || reportError(error));
}

/** Repeats a task while the agent is connected and the tab is visible. */
async function repeat(period, task) {
  const run = quietly(task);
  for (;;) {
    await untilVisible();
    while (find("link").dataset.state !== "live") await sleep(POLL_INTERVAL);
    await run();
    await sleep(period);
  }
}

/** Keeps the title of a hidden tab up to date, so that it shows failures. */
async function updateHiddenTitle() {
  for (;;) {
    await sleep(TITLE_INTERVAL);
    if (document.hidden) await summary.refresh().catch(() => summary.lose());
  }
}

prepareSheet();
prepareTopic(cluster);
prepareReachability();
live();
updateHiddenTitle();
repeat(10_000, refreshMembers);
repeat(3_000, () => summary.refresh());
repeat(2_000, refreshVerdicts);
repeat(2_000, refreshTraffic);
repeat(5_000, refreshChangedKeys);
repeat(5_000, refreshLeases);
repeat(10_000, refreshSeal);
