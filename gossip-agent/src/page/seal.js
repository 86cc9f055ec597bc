// Whether traffic is encrypted, and with which keys.

import { getJson } from "./api.js";
import { duration, el, fill, find, list, setText } from "./dom.js";

/** Number of members that a line names. */
const NAMES = 3;

const MODES = {
  plain: ["off", "anyone on the network can read and forge the traffic"],
  prefer: ["optional", "plaintext is still accepted, so anyone on the network can forge traffic"],
  require: ["on"],
};

export async function refreshSeal() {
  const [seal, { transport }] = await Promise.all([getJson("/v1/seal"), getJson("/v1/info")]);
  const { mode, keys, peer_keys: peerKeys } = seal;
  const [state, risk] = protection(mode, transport);
  setText(find("seal"), state);
  find("seal").dataset.state = risk ? "suspect" : "";
  const risks = risk ? [{ text: risk, isRisk: true }] : [];
  const notes = mode === "plain" ? risks : [...risks, ...keys.map(describe), ...peerKeys.map(describePeerKey)];
  fill(find("seal-notes"), notes, () => notes.map(({ text, isRisk }) => el("p", { "data-state": isRisk && "suspect" }, text)));
}

/** Returns the state of the encryption, and its risk. TLS protects all traffic only once UDP is off. */
function protection(mode, transport) {
  const udp = transport?.protocol === "tls" && transport.udp;
  if (udp === "off") return ["on (TLS)"];
  if (udp === "receive" && mode === "plain") return MODES.prefer;
  return MODES[mode] ?? [mode];
}

function describe({ id, primary, missing, last_used_s: used }) {
  const use = primary ? "" : used === undefined ? ", not used yet" : `, last used ${duration(used)} ago`;
  const gap = missing.length ? `, missing on ${someOf(missing)}` : "";
  return { text: `key ${id}${use}${gap}`, isRisk: missing.length > 0 };
}

function describePeerKey({ id, accepted_by: holders }) {
  return { text: `key ${id}, accepted only by ${someOf(holders)}`, isRisk: true };
}

function someOf(names) {
  return list(names.length > NAMES ? [...names.slice(0, NAMES), `${names.length - NAMES} others`] : names);
}
