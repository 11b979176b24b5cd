// Requests to join and open decisions, with the buttons to vote.

import { ask } from "./api.js";
import { list, number } from "./format.js";
import { every, useAction, useAnswer } from "./live.js";
import { Card, Problem, html, sentence, useState } from "./ui.js";

/** @import { Decision, JoinRequest, Membership, Overview } from "./types.js" */
/** @typedef {((path: string, body: object) => void) | null} Send null if the token cannot write */

/** @param {Decision} decision */
function title({ kind, subject, name, weight, value }) {
  if (kind === "admit") return `Admit ${name}${weight === 1 ? "" : ` with weight ${weight}`}`;
  if (kind === "change") return `Give ${subject} the name ${name} and weight ${weight}`;
  if (kind === "parameter") return `Set ${subject} to ${number(value ?? 0)}`;
  if (kind === "upgrade") return `Switch to ${subject}, for good`;
  if (kind === "drop") return `Drop ${subject}`;
  if (kind === "void") return `Void the registration of ${subject}`;
  return kind === "unvoid" ? `Restore the registration of ${subject}` : `${kind} ${subject}`;
}

/** @param {string | null} name */
function replacing(name) {
  return `A member is called ${name} already, and would be replaced. Ask ${name} whether this is their new key.`;
}

/** @param {string | false | null | undefined} warning */
function note(warning) {
  return warning ? [html`<p class="note warn">${sentence(warning)}</p>`] : [];
}

/**
 * The button that casts or takes back a vote. If there is a warning, casting it takes a second press.
 * @param {{text: string, decision: object, voted: boolean, hasWarning: boolean, send: NonNullable<Send>}} props
 */
function Vote({ text, decision, voted, hasWarning, send }) {
  const [isWarned, setWarned] = useState(false);
  function press() {
    const mustConfirm = hasWarning && !voted && !isWarned;
    setWarned(mustConfirm);
    if (!mustConfirm) send("v1/votes", { decision, for: !voted });
  }
  return html`<button class="vote ${voted ? "" : isWarned ? "danger" : "primary"}" onClick=${press}>
    ${voted ? "Take my vote back" : isWarned ? `${text} despite the warning` : text}
  </button>`;
}

/** @param {{decision: Decision}} props */
function Tally({ decision: { percent, needed, yes } }) {
  return html`
    <div class="tally" aria-hidden="true"><span style=${{ width: `${percent}%` }} /><i style=${{ left: `${needed}%` }} /></div>
    <p class="soft small">${list(yes)} ${yes.length === 1 ? "is" : "are"} for it: ${percent}\u00a0% of the votes, and it needs ${needed}\u00a0%.</p>
  `;
}

/** @param {{request: JoinRequest, decision?: Decision, isTaken: boolean, send: Send}} props */
function Request({ request: { name, public_key, invited_by, voted }, decision, isTaken, send }) {
  const warnings = [isTaken && replacing(name), decision?.warning].flatMap(note);
  return html`<li data-name=${name}>
    <p><b>${name}</b> asks to join</p>
    <p class="soft small">Invited by ${invited_by}, with the key <code>${public_key}</code></p>
    ${decision && html`<${Tally} decision=${decision} />`}
    ${warnings}
    ${send &&
    html`<div class="fields">
      <${Vote} text="Admit" decision=${{ admit: { name, public_key, weight: 1 } }} voted=${voted} hasWarning=${warnings.length > 0} send=${send} />
      ${!voted && html`<button onClick=${() => send("v1/invitations", { action: "decline", public_key })}>Decline</button>`}
    </div>`}
  </li>`;
}

/** @param {{decision: Decision, send: Send}} props */
function Open({ decision, send }) {
  const warnings = [decision.replaces && replacing(decision.name), decision.warning].flatMap(note);
  return html`<li>
    <p><b>${title(decision)}</b></p>
    ${decision.kind === "admit" && html`<p class="soft small">Address <code>${decision.subject}</code></p>`}
    <${Tally} decision=${decision} />
    ${warnings}
    ${send && decision.decision &&
    html`<div class="fields">
      <${Vote} text="Vote for it" decision=${decision.decision} voted=${decision.voted} hasWarning=${warnings.length > 0} send=${send} />
    </div>`}
  </li>`;
}

/** @param {Decision} decision @param {JoinRequest} request */
function admits(decision, request) {
  return decision.decision?.admit?.public_key === request.public_key && decision.name === request.name && decision.weight === 1;
}

/** @param {{overview: Overview}} props */
export function Decisions({ overview }) {
  const [sent, setSent] = useState(0);
  const action = useAction();
  const { answer, error } = useAnswer("v1/members", `${every(overview, 3)} ${sent}`);
  /** @type {Membership} */
  const { members, requests, decisions } = answer ?? { members: [], requests: [], decisions: [] };
  /** @type {Send} */
  const post = (path, body) => action.run(() => ask(path, body).then(() => setSent((before) => before + 1)));
  const send = overview.access === "write" ? post : null;
  const others = decisions.filter((decision) => !requests.some((request) => admits(decision, request)));
  const open = requests.length + others.length;
  return html`<${Card} id="decisions" title="Decisions" aside=${html`<span role="status">${open > 0 && html`<span class="tag urgent">${open} open</span>`}</span>`}>
    ${answer && open === 0 && html`<p class="soft">Nobody asks to join, and there is nothing to vote on.</p>`}
    <ul class="rows">
      ${requests.map(
        (request) => html`<${Request} key=${request.public_key} request=${request} send=${send}
          decision=${decisions.find((decision) => admits(decision, request))} isTaken=${members.some(({ name }) => name === request.name)} />`,
      )}
      ${others.map((decision) => html`<${Open} key="${title(decision)} ${decision.subject}" decision=${decision} send=${send} />`)}
    </ul>
    <${Problem} error=${action.error ?? error} />
  <//>`;
}
