// The buttons that lead out of each state in which waiting may not help.

import { ask, session } from "./api.js";
import { useControls } from "./tools.js";
import { html } from "./ui.js";

/** @import { Overview, Reason } from "./types.js" */

/** Each button's text, its card under `#/settings`, and the reasons that show it. */
const WAYS = [
  ["Ask again", "start-over", "join_declined join_expired join_not_asked dropped"],
  ["Use another invitation", "start-over", "join_unknown join_waiting observer"],
  ["Let it vote again", "restart", "sign_state"],
  ["Restart", "restart", "sync_stuck tips_differ storage database_damaged space_down space_stuck task"],
  ["See updates", "update", "update_needed"],
  ["Connect again", "reconnect", "members_unreachable no_peers port_lost"],
  ["Is a board gone for good?", "members", "votes_missing few_peers voters_leaving away"],
  [
    "Start over",
    "start-over",
    "halted sign_state sync_stuck tips_differ jump_disputed jump_unconnected sealed_ahead prepared_ahead left",
  ],
];
/** A holder has no invitations, and a new key would cost the registration. */
const PUBLIC_CARDS = ["restart", "update"];

/** Begins a change. The first screen shows how it goes on. @param {object} order */
export async function change(order) {
  await ask("v1/node", order);
  session.changedAt = Date.now();
  location.hash = "#/home";
}

/** @param {{action: string, text: string}} props */
export function ChangeButton({ action, text }) {
  const { Button, problem } = useControls();
  return html`<div class="fields"><${Button} class="primary" action=${() => change({ action })}>${text}<//></div>${problem}`;
}

/** @param {Overview} overview */
export function isEverybodyUp({ members, member_count }) {
  const answering = members.filter((it) => it.own || (it.state === "up" && it.connected && !it.silent));
  return member_count > 1 && answering.length === member_count;
}

/** The codes of the node's reasons, and some of our own for states that have no reason. @param {Overview} overview */
function findCodes({ reasons, members, tasks, leaving }) {
  if (leaving === "left") return ["left"];
  // A board that has just started has not reached everybody yet, and nobody is gone.
  const isEarly = (/** @type {Reason} */ { code, health }) =>
    health === "starting" && (code === "votes_missing" || code === "few_peers");
  const codes = reasons.filter((reason) => !isEarly(reason)).map((reason) => reason.code);
  // A board outside the network has no peers and no seals, and a restart would not change that.
  const outside = codes.find((it) => it === "dropped") ?? codes.find((it) => it.startsWith("join_"));
  if (outside && !codes.includes("halted")) return [outside];
  // Without its own line, a board knows nothing about the others. A restore has buttons of its own.
  if (codes.includes("line_down") || codes.includes("restoring")) return [];
  if (codes.includes("members_unreachable")) return ["members_unreachable", "away"];
  if (members.some((it) => it.state === "away")) codes.push("away");
  if (tasks.some((it) => it.down !== null)) codes.push("task");
  // A member that answers is not gone, even if it does not vote yet, as after a restore.
  return members.every((it) => it.state === "up" && !it.silent && !it.unknown)
    ? codes.filter((it) => it !== "votes_missing")
    : codes;
}

/** @param {{overview: Overview}} props */
export function Ways({ overview }) {
  const codes = findCodes(overview).filter((it) => it !== "votes_missing" || !isEverybodyUp(overview));
  if (codes.includes("restart_voided") && overview.access === "write")
    return html`<${ChangeButton} action="fetch_chain" text="Fetch the chain again" />`;
  const ways = WAYS.filter(
    ([, card, shownFor]) =>
      shownFor.split(" ").some((it) => codes.includes(it)) &&
      (!overview.public || PUBLIC_CARDS.includes(card)) &&
      location.hash !== `#/settings/${card}`,
  );
  return (
    ways.length > 0 &&
    html`<div class="fields" id="ways">${ways.map(([text, card]) => html`<a class="button" href="#/settings/${card}">${text}</a>`)}</div>`
  );
}
