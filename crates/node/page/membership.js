// Removing a member: by a vote, or, if too few voters are left for one, by going on without those who are gone.

import { ask } from "./api.js";
import { LastQuestion } from "./change.js";
import { hasVote } from "./decisions.js";
import { list } from "./format.js";
import { useAction, useOverview, usePolled } from "./live.js";
import { withMonitors } from "./monitor-words.js";
import { Confirm } from "./tools.js";
import { Card, Problem, caution, hint, html, softText, useState } from "./ui.js";

/** @import { Listed, Membership } from "./types.js" */
/** @typedef {Pick<Listed, "name" | "address" | "state" | "votes" | "weight">} Seat */

const title = (/** @type {Seat} */ member) => member.name ?? member.address;
const votes = (/** @type {Seat[]} */ members) => members.reduce((sum, it) => sum + (it.votes ? it.weight : 0), 0);

/** @param {{absent: Seat[], isNew: boolean}} props */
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
  const question = html`<${LastQuestion} order=${{ action: "go_on_without", gone: chosen.map((it) => it.address) }} yes="Yes, go on" onCancel=${() => setAsking(false)}>
    <p><b>Go on without ${names}?</b> Ask them first, since you cannot undo this. If their board still runs, there will be two networks, and it has to start over to come back.</p>
    <p>Every member who stays has to do the same on their own page. Afterwards make a new backup, and new invitations.</p>
    <p>Proofs of stamped files then have to be renewed. Check each one under <i>Data, Files</i>, and download the new one.</p>
  <//>`;
  const button = html`<div class="fields"><button class="asks" onClick=${() => setAsking(true)}>Go on without ${names}…</button></div>`;
  return html`
    <p>Without ${list(absent.map(title))}, nothing new can be saved, and nobody can join or be removed.</p>
    ${softText(`After a power cut or a dead line, just wait. If a board has died, its owner can restore their backup. Otherwise this board can go on, with all its ${withMonitors("monitors and ")}records.`)}
    ${absent.length > 1 && absent.map((it) => html`<label class="choice"><input type="checkbox" value=${title(it)} checked=${gone.includes(it.address)} onChange=${() => toggle(it.address)} /> ${title(it)} is gone for good</label>`)}
    ${chosen.length > 0 && (isAsking ? question : button)}`;
}

/** @param {{member: Seat, membership: Membership, vote: ((member: Seat, isFor: boolean) => void) | false}} props */
function Row({ member, membership, vote }) {
  const name = title(member);
  const open = membership.decisions.find((it) => it.kind === "drop" && it.subject === name);
  const tally =
    open && (open.percent >= open.needed ? "Is removed once the votes are sealed" : "The other voters have to agree");
  const voters = membership.members.filter((it) => it.votes).length;
  return html`<li class="item" data-name=${name}>
    <p><b>${name}</b><br /><span class="soft small" role="status">${open?.voted ? tally : member.votes ? "Has a vote" : "Has no vote"}</span></p>
    ${
      vote &&
      (open?.voted
        ? html`<button onClick=${() => vote(member, false)}>Take my vote back</button>`
        : html`<${Confirm} text="Remove…" label="Remove ${name}" yes="Yes, remove ${name}" onYes=${() => vote(member, true)}>
            <p>The ${withMonitors("monitors and ")}alerts of ${name} end. Coming back takes a new invitation. ${voters > 1 && "More than two thirds of the voters have to agree."}</p>
            ${member.votes && voters <= 4 && caution("With fewer than four voters, all of them have to run.")}
          <//>`)
    }
  </li>`;
}

export function ManageMembers() {
  const { canWrite } = useOverview();
  const { isBusy, error, run } = useAction();
  const { answer, error: unread } = usePolled("v1/members", 3, isBusy);
  if (!answer) return html`<${Problem} error=${unread} />`;
  /** @type {Membership} */
  const { members, leaving, own } = answer;
  const [all, others] = [[...members, ...leaving], members.filter((it) => it.address !== own)];
  const absent = all.filter((it) => it.address !== own && it.state === "away");
  const mayAct = canWrite && others.length < members.length;
  const isStalled = 3 * votes(absent) >= votes(all);
  /** @param {Seat} member @param {boolean} isFor */
  const vote = ({ address }, isFor) =>
    run(() => ask("v1/votes", { decision: { drop: { member: address } }, for: isFor }));
  const isNew = members.some((it) => it.address === own && it.state === "new");
  return html`${mayAct && isStalled && html`<${Card} id="go-on" title="Is a board gone for good?"><${GoOn} absent=${absent} isNew=${isNew} /><//>`}
    <${Card} id="membership" title="The other members">
      ${others.length === 0 && html`<p>There are none. <a href="#/settings/invite">Invite a friend</a>, or <a href="#/settings/start-over">join one</a>.</p>`}
      <ul class="rows">${others.map((it) => html`<${Row} key=${it.address} member=${it} membership=${answer} vote=${mayAct && !isStalled && hasVote(answer) && vote} />`)}</ul>
      ${!hasVote(answer) && hint("Only members with a vote can remove somebody. Everybody gets one once four boards run.")}
      <${Problem} error=${error ?? unread} />
    <//>`;
}
