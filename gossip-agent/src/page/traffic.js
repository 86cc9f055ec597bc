// Datagrams and bytes per second, from the agent's metrics.

import { getText } from "./api.js";
import { count, duration, find, setText } from "./dom.js";

const MAX_SAMPLES = 60;
/** Minimum number of samples for drawing the chart. */
const MIN_SAMPLES = 10;
const COUNTERS = {
  sent: "gossip_traffic_datagrams_sent_total",
  received: "gossip_traffic_datagrams_received_total",
  sentBytes: "gossip_traffic_datagram_sent_bytes_total",
  receivedBytes: "gossip_traffic_datagram_received_bytes_total",
};

let last = null;
const rates = [];

export async function refreshTraffic() {
  const now = { at: performance.now(), ...read(await getText("/metrics")) };
  const seconds = last && (now.at - last.at) / 1000;
  if (seconds) {
    const rate = (name) => Math.max(0, (now[name] - last[name]) / seconds);
    rates.push({ at: now.at, ...Object.fromEntries(Object.keys(COUNTERS).map((name) => [name, rate(name)])) });
    rates.splice(0, rates.length - MAX_SAMPLES);
    show();
  }
  last = now;
}

/** Returns the counters of a text in Prometheus's form. */
function read(metrics) {
  const value = (name) => {
    const lines = metrics.split("\n").filter((line) => line.startsWith(`${name}{`) || line.startsWith(`${name} `));
    return lines.reduce((sum, line) => sum + Number(line.slice(line.lastIndexOf("}") + 1).trim().split(" ").at(-1)), 0);
  };
  return Object.fromEntries(Object.entries(COUNTERS).map(([key, name]) => [key, value(name)]));
}

function show() {
  const now = rates.at(-1);
  const speed = (bytes) => (bytes < 1000 ? `${bytes.toFixed(0)} B/s` : `${(bytes / 1000).toFixed(1)} kB/s`);
  const flow = (datagrams, bytes) => `${count(Math.round(datagrams), "datagram")}, ${speed(bytes)}`;
  setText(find("sent"), flow(now.sent, now.sentBytes));
  setText(find("received"), flow(now.received, now.receivedBytes));
  if (rates.length < MIN_SAMPLES) return;
  const bytes = rates.map(({ sentBytes, receivedBytes }) => sentBytes + receivedBytes);
  const top = Math.max(...bytes, 1);
  const points = bytes.map((value, at) => `${(at * 100) / (bytes.length - 1)},${29 - (27 * value) / top}`).join(" ");
  const curve = find("curve");
  curve.hidden = false;
  curve.querySelector("polyline").setAttribute("points", points);
  curve.querySelector("polygon").setAttribute("points", `0,30 ${points} 100,30`);
  const period = duration((now.at - rates[0].at) / 1000);
  setText(find("curve-words"), `last ${period}, peak ${speed(Math.max(...bytes))} sent and received`);
}
