// Requests to join and open decisions, with the buttons to vote.

import { isOrAre, list, number } from "./format.js";
import { Confirm } from "./tools.js";
import { caution, hint, html } from "./ui.js";

/** @import { Decision, JoinRequest, Membership } from "./types.js" */
/** @typedef {((path: string, body: object) => void) | null} Send null if the token cannot write */

/** @param {Membership} membership */
export function hasVote({ members, own }) {
  return members.some((it) => it.address === own && it.votes);
}

/** A member leaves by voting to drop itself. @param {Decision} decision */
function isLeaving({ kind, subject, yes }) {
  return kind === "drop" && yes.includes(subject);
}

/** @param {Decision} decision */
function title(decision) {
  const { kind, subject, name, weight, value } = decision;
  if (isLeaving(decision)) return `${subject} wants to leave`;
  if (kind === "admit") return `Admit ${name}${weight === 1 ? "" : ` with weight ${weight}`}`;
  if (kind === "change") return `Give ${subject} the name ${name} and weight ${weight}`;
  if (kind === "parameter") return `Set ${subject} to ${number(value ?? 0)}`;
  if (kind === "upgrade") return `Switch to ${subject}, for good`;
  if (kind === "drop") return `Remove ${subject} from the network`;
  if (kind === "void") return `Void the registration of ${subject}`;
  return kind === "unvoid" ? `Restore the registration of ${subject}` : `${kind} ${subject}`;
}

/** @param {string | null} name */
function replacing(name) {
  return `A member is called ${name} already, and would be replaced. Ask ${name} whether the page of their new board shows this key.`;
}

/** What a decision costs, if no later vote can undo it. @param {Pick<Decision, "kind" | "subject">} decision */
function describeCost({ kind, subject }) {
  if (kind === "drop") return `Once enough members agree, ${subject} is out. Coming back takes a new invitation.`;
  return kind === "upgrade" && "Once enough members agree, the network can never go back to its old rules.";
}

/**
 * The button that casts or takes back a vote. With a warning or a `cost`, it asks before it casts one.
 * @param {{text: string, decision: object, voted?: boolean, hasWarning?: boolean, cost?: string | false, send: NonNullable<Send>}} props
 */
function Vote({ text, decision, voted, hasWarning, cost, send }) {
  const vote = () => send("v1/votes", { decision, for: !voted });
  if (voted) return html`<button class="vote " onClick=${vote}>Take my vote back</button>`;
  if (!hasWarning && !cost) return html`<button class="vote primary" onClick=${vote}>${text}</button>`;

  const yes = hasWarning ? `${text} despite the warning` : "Yes, cast my vote";
  return html`<${Confirm} look="vote primary" text=${text} yes=${yes} onYes=${vote}>
    <p>${cost} Your vote may be the one that decides.</p>
  <//>`;
}

/** @param {Decision} props */
const Tally = ({ percent, needed, yes }) => html`
  <div class="tally" aria-hidden="true">
    <span style=${{ width: `${percent}%` }} /><i style=${{ left: `${needed}%` }} />
  </div>
  <p class="soft small">
    ${list(yes)} ${isOrAre(yes.length)} for it: ${percent}\u00a0% of the votes, and it needs ${needed}\u00a0%.
    ${percent >= needed && " That is enough once the votes are sealed."}
  </p>
`;

/** @param {{request: JoinRequest, membership: Membership, send: Send}} props */
function Request({ request, membership, send }) {
  const { name, public_key, invited_by, voted } = request;
  const { members, decisions, own } = membership;
  const decision = decisions.find((it) => admits(it, request));
  const isTaken = members.some((it) => it.name === name);
  const isVoter = hasVote(membership);
  const isInviter = members.some((it) => it.address === own && it.name === invited_by);
  const voters = members.filter((it) => it.votes).map((it) => it.name ?? it.address);
  const warnings = [isTaken && replacing(name), decision?.warning].filter(Boolean).map(caution);
  const decline = html`<${Confirm} name="decline" text="Decline" yes="Yes, decline"
    onYes=${() => send?.("v1/invitations", { action: "decline", public_key })}>
    <p>The request then goes from this page, and ${name} is told. To ask again, ${name} needs a new invitation.</p>
  <//>`;
  const admit = html`<${Vote} text="Admit" decision=${{ admit: { name, public_key, weight: 1 } }} voted=${voted}
    hasWarning=${warnings.length > 0} send=${send} />`;
  return html`<li data-name=${name}>
    <p><b>${name}</b> asks to join</p>
    <details class="soft small" open=${isTaken}>
      <summary>Invited by ${invited_by} · <span class="opens">Show the key</span></summary><code>${public_key}</code>
    </details>
    ${decision && html`<${Tally} ...${decision} />`}
    ${isVoter ? warnings : hint(`You have no vote. It is up to ${list(voters)}.`)}
    ${send && html`<div class="fields">${isVoter && admit}${!voted && (isVoter || isInviter) && decline}</div>`}
  </li>`;
}

/** @param {{decision: Decision, send: Send}} props */
function Open({ decision, send }) {
  const warnings = [decision.replaces && replacing(decision.name), decision.warning].filter(Boolean).map(caution);
  const key = decision.decision?.admit?.public_key ?? decision.subject;
  const vote = html`<${Vote} text=${isLeaving(decision) ? `Let ${decision.subject} go` : "Vote for it"} send=${send}
    ...${decision} cost=${describeCost(decision)} hasWarning=${warnings.length > 0} />`;
  return html`<li>
    <p><b>${title(decision)}</b></p>
    ${decision.kind === "admit" && hint(html`Key <code>${key}</code>`)}
    <${Tally} ...${decision} />
    ${warnings}
    ${send && decision.decision && html`<div class="fields">${vote}</div>`}
  </li>`;
}

/** @param {Decision} decision @param {JoinRequest} request */
function admits(decision, request) {
  return (
    decision.decision?.admit?.public_key === request.public_key &&
    decision.name === request.name &&
    decision.weight === 1
  );
}

/** Those without a request, and without the new rules and parameters that a founder has just won alone. @param {Membership} membership */
function otherDecisions({ requests, decisions }) {
  return decisions.filter(
    (it) =>
      !requests.some((request) => admits(it, request)) &&
      !(["upgrade", "parameter"].includes(it.kind) && it.percent === 100),
  );
}

/** @param {Membership} membership */
export function openVotes(membership) {
  return [...membership.requests, ...otherDecisions(membership)];
}

/** The first vote for newer rules, before there is a decision to list. @param {{send: NonNullable<Send>}} props */
export function UpgradeVote({ send }) {
  const decision = { upgrade: { force: false } };
  return html`<div class="fields">
    <${Vote} text="Vote for it" decision=${decision} cost=${describeCost({ kind: "upgrade", subject: "" })} send=${send} />
    <button onClick=${() => send("v1/votes", { decision, for: false })}>No, thanks</button>
  </div>`;
}

/** @param {{membership: Membership, send: Send}} props */
export const Decisions = ({ membership, send }) => html`<ul class="rows" id="decisions">
  ${membership.requests.map((request) => html`<${Request} key=${request.public_key} ...${{ request, membership, send }} />`)}
  ${otherDecisions(membership).map((open) => html`<${Open} key="${title(open)} ${open.subject}" decision=${open} send=${(open.voted || hasVote(membership)) && send} />`)}
</ul>`;
