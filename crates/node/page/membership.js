// Leaving, and removing a member. Both are a vote to drop it. If too few voters are left for one, the others can go on
// without those who are gone.

import { ask } from "./api.js";
import { LastQuestion } from "./change.js";
import { hasVote } from "./decisions.js";
import { list } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { Confirm, IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Problem, caution, hint, html, softText, useState } from "./ui.js";

/** @import { Listed, Membership } from "./types.js" */

const title = (/** @type {Listed} */ member) => member.name ?? member.address;
const votes = (/** @type {Listed[]} */ members) => members.reduce((sum, it) => sum + (it.votes ? it.weight : 0), 0);

function useDropVote() {
  const { Button, isBusy, error, run } = useControls();
  const { answer, error: unread } = usePolled("v1/members", 3, isBusy);
  /** @param {boolean} isFor @param {Listed} [other] */
  const vote = (isFor, other) =>
    run(() => ask("v1/votes", { decision: { drop: { member: other?.address ?? answer.own } }, for: isFor }));
  return { answer, vote, Button, problem: html`<${Problem} error=${error ?? unread} />` };
}

/** @param {{absent: Listed[], isNew: boolean}} props */
function GoOn({ absent, isNew }) {
  const [gone, setGone] = useState(/** @type {string[]} */ ([]));
  const [isAsking, setAsking] = useState(false);
  const chosen = absent.filter((it) => absent.length === 1 || gone.includes(it.address));
  const names = list(chosen.map(title));
  const toggle = (/** @type {string} */ who) =>
    setGone(gone.includes(who) ? gone.filter((it) => it !== who) : [...gone, who]);
  // Only a member that a seal has heard from can get a vote.
  if (isNew)
    return html`
      <p>This board had only just joined, so it cannot go on without ${list(absent.map(title))}. Wait for them, or start over.</p>
      <div class="fields"><a class="button" href="#/settings/start-over">Start over</a></div>
    `;
  const order = { action: "go_on_without", gone: chosen.map((member) => member.address) };
  const question = html`<${LastQuestion} order=${order} yes="Yes, go on" onCancel=${() => setAsking(false)}>
    <p><b>Go on without ${names}?</b> Ask them first, since you cannot undo this. If their board still runs, there will be two networks, and it has to start over to come back.</p>
    <p>Every member who stays has to do the same on their own page. Afterwards make a new backup, and new invitations.</p>
    <p>Proofs of stamped files then have to be renewed. Check each one under <i>Data, Files</i>, and download the new one.</p>
  <//>`;
  const button = html`<div class="fields">
    <button class="asks" onClick=${() => setAsking(true)}>Go on without ${names}…</button>
  </div>`;
  const choices = absent.map(
    (member) => html`<label class="choice">
      <input type="checkbox" value=${title(member)} checked=${gone.includes(member.address)}
        onChange=${() => toggle(member.address)} /> ${title(member)} is gone for good
    </label>`,
  );
  return html`
    <p>Without ${list(absent.map(title))}, nothing new can be saved, and nobody can join or be removed.</p>
    ${softText(`After a power cut or a dead line, just wait. If a board has died, its owner can restore their backup. Otherwise this board can go on, with all its ${withMonitors("monitors and ")}records.`)}
    ${absent.length > 1 && choices}
    ${chosen.length > 0 && (isAsking ? question : button)}`;
}

/** @param {{member: Listed, membership: Membership, vote: ((isFor: boolean, member: Listed) => void) | false}} props */
function Row({ member, membership, vote }) {
  const name = title(member);
  const open = membership.decisions.find((it) => it.kind === "drop" && it.subject === name);
  const tally =
    open && (open.percent >= open.needed ? "Is removed once the votes are sealed" : "The other voters have to agree");
  const voters = membership.members.filter((it) => it.votes).length;
  const standing = member.votes ? "Has a vote" : "Has no vote";
  function button() {
    if (!vote) return null;
    if (open?.voted) return html`<button onClick=${() => vote(false, member)}>Take my vote back</button>`;
    return html`<${Confirm} text="Remove…" label="Remove ${name}" yes="Yes, remove ${name}" onYes=${() => vote(true, member)}>
      <p>The ${withMonitors("monitors and ")}alerts of ${name} end. Coming back takes a new invitation. ${voters > 1 && "More than two thirds of the voters have to agree."}</p>
      ${member.votes && voters <= 4 && caution("With fewer than four voters, all of them have to run.")}
    <//>`;
  }
  return html`<li class="item" data-name=${name}>
    <p><b>${name}</b><br /><span class="soft small" role="status">${open?.voted ? tally : standing}</span></p>
    ${button()}
  </li>`;
}

export function ManageMembers() {
  const { canWrite } = useOverview();
  const { answer, vote, problem } = useDropVote();
  if (!answer) return problem;
  /** @type {Membership} */
  const { members, leaving, own } = answer;
  const [all, others] = [[...members, ...leaving], members.filter((it) => it.address !== own)];
  const absent = all.filter((it) => it.address !== own && it.state === "away");
  const mayAct = canWrite && others.length < members.length;
  const isStalled = 3 * votes(absent) >= votes(all);
  const isNew = members.some((it) => it.address === own && it.state === "new");
  const goOn = html`<${Card} id="go-on" title="Is a board gone for good?"><${GoOn} ...${{ absent, isNew }} /><//>`;
  const ownVote = mayAct && !isStalled && hasVote(answer) && vote;
  const rows = others.map(
    (member) => html`<${Row} key=${member.address} member=${member} membership=${answer} vote=${ownVote} />`,
  );
  return html`${mayAct && isStalled && goOn}
    <${Card} id="membership" title="The other members">
      ${others.length === 0 && html`<p>There are none. <a href="#/settings/invite">Invite a friend</a>, or <a href="#/settings/start-over">join one</a>.</p>`}
      <ul class="rows">${rows}</ul>
      ${!hasVote(answer) && hint("Only members with a vote can remove somebody. Everybody gets one once four boards run.")}
      ${problem}
    <//>`;
}

/** @type {Record<string, string[]>} */
const STAGES = {
  asked: [
    "idle",
    "You have asked to leave. Ask the others to agree on their pages, and keep this board running until then.",
  ],
  still_needed: ["warn", "The others have agreed, but cannot seal without this board yet. Keep it running."],
  left: ["good", "This board has left the network. You can switch it off."],
};

export function Leave() {
  const { leaving, network } = useOverview();
  const { answer, vote, Button, problem } = useDropVote();
  /** @type {Listed[]} */
  const members = answer?.members ?? [];
  const obstacle = !members.some((it) => it.address === answer.own)
    ? "This board is not a member."
    : !members.some((it) => it.votes && it.address !== answer.own) &&
      "You cannot leave while only you have a vote. If you switch this board off, the network stops.";
  const [tone, text] = leaving ? STAGES[leaving] : ["idle", answer && obstacle];
  const warning = caution(answer?.leave_warning);
  const isAsked = leaving === "asked";
  const stay = html`<${Button} id="stay" onClick=${() => vote(false)}>Stay after all<//>`;
  const leave = html`<${Confirm} text="Leave…" yes="Yes, leave for good" onYes=${() => vote(true)}>
    <p><b>Leave ${network}?</b> Once the others have agreed, you cannot undo it.</p>${warning}
  <//>`;
  return html`<${Card} id="leave" title="Leave the network">
    <p>Your ${withMonitors("monitors and ")}alerts end, and what you have written stays with the others. To come back, you need a new invitation.</p>
    <${Outcome} ...${{ tone, text }} />
    ${isAsked && warning}
    ${(isAsked || !obstacle) && html`<${IfWriting}>${isAsked ? stay : !leaving && leave}<//>`}
    ${answer && (obstacle || isAsked) && html`<div class="fields"><a class="button" href="#/settings/start-over">Start over instead</a></div>`}
    ${problem}
  <//>`;
}
