// The first replicated keys.

import { getJson } from "./api.js";
import { brief, command, duration, el, fill, find, table, text } from "./dom.js";

const SHOWN = 12;
/** Longest part of a key or value that a line shows. */
const LONGEST = 60;

/** Shows the keys. Returns whether one has a TTL, which runs down and is renewed without an event. */
export async function refreshKeys(cluster) {
  const keys = await getJson(`/v1/kv?stale=true&limit=${SHOWN + 1}`);
  const rows = keys.map((entry) => [text(entry.key), text(entry.value), note(cluster, entry)]);
  fill(find("keys"), rows, () => {
    if (!rows.length) return ["No keys yet. Try: ", command("kv set", "greeting", "hello")];
    const more = rows.length > SHOWN ? [el("p", {}, "To see all keys: ", command("kv ls"))] : [];
    return [table(["Key", "Value"], rows.slice(0, SHOWN).map(cells)), ...more];
  });
  return keys.some((entry) => entry.ttl_ms);
}

/** Returns the owner of a key, its status unless it is up, and the remaining TTL. */
function note(cluster, { owner, owner_status: status = "up", ttl_ms: ttl }) {
  const name = (id) => (cluster.members.has(id) ? cluster.title(cluster.members.get(id)) : id.slice(0, 8));
  const owned = owner && `owned by ${name(owner)}${status === "up" ? "" : `, which is ${status}`}`;
  return [owned, ttl && `expires in ${duration(ttl / 1000)}`].filter(Boolean).join("; ") || undefined;
}

const cells = ([key, value, remark]) => [[brief(key, LONGEST), remark && el("p", { class: "note" }, remark)], [brief(value, LONGEST)]];
