// The holders of leases, their voters and the quorum.

import { getJson } from "./api.js";
import { brief, command, el, fill, find, sentence, table } from "./dom.js";

const SHOWN = 12;
/** Longest part of a name that a line shows. */
const LONGEST = 60;

export async function refreshLeases() {
  const list = await getJson("/v1/leases");
  const holders = Object.entries(list.holders);
  // A cluster that uses no leases needs no voter.
  find("lease-panel").hidden = !holders.length && !list.voters.length;
  fill(find("holders"), holders, () => showHolders(holders));
  fill(find("voters"), [list.voters, list.fault], () => showVoters(list));
}

function showHolders(holders) {
  if (!holders.length) return ["No lease is held."];
  const rows = holders.slice(0, SHOWN).map(([lease, { name, term }]) => [[brief(lease, LONGEST)], [brief(name, LONGEST)], [`${term}`]]);
  const more = holders.length > SHOWN ? [el("p", {}, "To see all leases: ", command("lease"))] : [];
  return [table(["Lease", "Holder", "Term"], rows), ...more];
}

function showVoters({ voters, seats, quorum, fault }) {
  const rows = voters.map(({ seat, name, status }) => [[seat], [brief(name, LONGEST)], [status]]);
  const state = sentence(fault ?? `a quorum needs ${quorum} of ${seats} voters, and is available`);
  return [table(["Seat", "Voter", "Status"], rows), el("p", {}, state)];
}
