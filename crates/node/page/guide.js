// Guides a holder through a change of the registration: first what it costs, then one step at a time.
//
// The node makes the plan and all its texts from what the ledger says. Nothing here remembers how far a change has come.

import { ask } from "./api.js";
import { expected } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { QrCode } from "./qr.js";
import { Recipes, WalletField } from "./recipes.js";
import { AddressForm, GivenForm, useMasternode } from "./registration.js";
import { Checklist, countDone } from "./steps.js";
import { CONFIGURED, Confirm, Field, IfWriting, Outcome, Switch, typed, useControls } from "./tools.js";
import { Card, Fold, Problem, caption, caution, hint, html, useState } from "./ui.js";

/** @import { Change, ChangeStep, Masternode, Status } from "./types.js" */
/** @import { Props } from "./registration.js" */
/** @typedef {{weight?: number, reward?: string, old_node?: string}} Choices */
/** @typedef {{choices: Choices, onChoose: (choices: Choices, isTyping?: boolean) => void}} Answers */
/** @typedef {Props & Answers & {kind: string, change: Change | null}} Asking */

/** @type {Record<string, {title: string, about: string}>} */
const KINDS = {
  top_up: { title: "Add coins", about: "Earn with a higher weight" },
  reward: { title: "New reward address", about: "Have your rewards paid elsewhere" },
  new_board: { title: "New board", about: "The old one is broken, or is to retire" },
  stolen: { title: "Stolen board", about: "Shut the thief out" },
  leave: { title: "Leave", about: "End your registration" },
};
const WEIGHTS = [1, 2, 3];
const RESTORE_INSTEAD = html`If the old board is off for good and you have its backup, <a href="#/settings/start-over">restore that</a> instead. It costs no fee.`;

/**
 * The first line of *My node* while a change is under way or proposed.
 * @param {Change | null} change @returns {import("./health.js").Summary | null}
 */
export function summarizeChange(change) {
  if (!change || change.is_done) return null;
  const text = change.is_begun ? "Go on" : "See the steps";
  return { tone: "warn", title: change.headline, lines: [change.summary], link: [text, "#/change"] };
}

/** @param {Props} props */
function Menu({ masternode: { transaction } }) {
  // A board without a registration can only take the place of another.
  const kinds = transaction ? ["new_board", "stolen"] : Object.keys(KINDS);
  return html`<${Card} id="changes" title="What do you want to change?">
    <nav class="menu" aria-label="Changes">
      ${kinds.map((it) => html`<a href="#/change/${it}"><b>${KINDS[it].title}</b>${caption(KINDS[it].about)}</a>`)}
    </nav>
    ${hint("You see what it costs before you send anything.")}
  <//>`;
}

/** @param {Change} props */
function Costs({ costs }) {
  const rows = costs.map(
    ({ id, label, text }) => html`<div data-cost=${id}><dt class="soft small">${label}</dt><dd>${text}</dd></div>`,
  );
  return html`<dl id="costs" class="stack">${rows}</dl>`;
}

/**
 * The field holds the choice itself, so the plan below it is never that of an earlier text.
 * @param {Answers & {name: "reward" | "old_node", label: string}} props
 */
function TextQuestion({ name, label, choices, onChoose }) {
  const { Form, Button } = useControls();
  const onInput = typed((text) => onChoose({ [name]: text }, true));
  return html`<${Form} id="question" action=${async () => onChoose(choices)}>
    <${Field} ...${{ name, label }} required value=${choices[name] ?? ""} onInput=${onInput} />
    <${Button}>Show what it costs<//>
  <//>`;
}

/**
 * A collateral of Bitcoin's relatives has no owner that would lead to its node, so the holder names the node.
 * @param {Asking} props
 */
function OldBoardQuestion({ masternode, change, choices, onChoose }) {
  const boards = masternode.old_boards.filter((board) => board.is_registered);
  const buttons = boards.map(
    ({ address, weight, is_running }) => html`<button value=${address} aria-pressed=${address === change?.old_node}
      onClick=${() => onChoose({ old_node: address })}>
      ${address.slice(0, 10)}…, weight ${weight}, ${is_running ? "running" : "silent"}
    </button>`,
  );
  return html`
    ${boards.length > 1 && html`<div class="stack" role="group" aria-label="The old board">${buttons}</div>`}
    <${Fold} title="Name another old board">
      <${TextQuestion} name="old_node" label="Its address, as the list of members shows it" ...${{ choices, onChoose }} />
    <//>`;
}

/** What the holder has to say before a change of this kind can be planned. @param {Asking} props */
function Question({ kind, ...props }) {
  const { masternode, change, onChoose } = props;
  if (kind === "reward") {
    return html`<${TextQuestion} name="reward" label="Your new address for rewards" ...${props} />`;
  }

  if (kind === "top_up") {
    const higher = WEIGHTS.filter((weight) => weight > (masternode.registration.entry?.weight ?? 0));
    const options = Object.fromEntries(higher.map((weight) => [weight, { title: `Weight ${weight}` }]));
    const choose = (/** @type {string} */ key) => onChoose({ weight: Number(key) });
    return (
      higher.length > 1 &&
      html`<${Switch} label="Weight" options=${options} chosen=${String(change?.weight)} onChoose=${choose} />`
    );
  }
  return kind !== "leave" && masternode.wallet && masternode.transaction && html`<${OldBoardQuestion} ...${props} />`;
}

/**
 * What a change would cost, and the button that begins it.
 * @param {Props & {change: Change | null, order: object}} props
 */
function Offer({ change, order, onSaved }) {
  const { Button, problem } = useControls();
  async function begin() {
    await ask("v1/masternode/change", order);
    onSaved();
    location.hash = "#/change";
  }
  if (!change) return problem;
  return html`<p><b>${change.headline}.</b> ${change.summary}</p>
    <${Costs} ...${change} />
    <${IfWriting}><${Button} id="begin" class="primary" action=${begin}>Show the first step<//><//>
    ${problem}`;
}

/** @param {Props & {kind: string, proposed: Change | null}} props */
function Preview({ kind, proposed, ...props }) {
  const { masternode, onSaved } = props;
  const proposedReward = kind === "reward" && proposed?.reward;
  const [choices, setChoices] = useState(
    /** @type {Choices} */ ({
      ...(proposedReward && { reward: proposedReward }),
      ...(proposed?.old_node && { old_node: proposed.old_node }),
    }),
  );
  // A text that is only half typed is no mistake yet.
  const [isTyping, setTyping] = useState(false);
  /** @type {Answers["onChoose"]} */
  function choose(chosen, isByKey = false) {
    setChoices(chosen);
    setTyping(isByKey);
  }

  const order = { kind, ...choices };
  const query = Object.entries(order).map(([key, value]) => `${key}=${encodeURIComponent(value)}`);
  const isAnswered = kind !== "reward" || choices.reward;
  const { answer, error } = usePolled(
    isAnswered ? `v1/masternode/change?${query.join("&")}` : null,
    3,
    JSON.stringify(masternode.given),
  );
  const change = error ? null : answer;

  const address = html`<p>First enter the address that you gave the old board.</p><${AddressForm} ...${props} />`;
  const question = html`<${Question} ...${props} ...${{ kind, change, choices }} onChoose=${choose} />
    <${Problem} error=${isTyping ? null : error} />`;
  const isForDeadCard = kind === "new_board" && masternode.transaction;
  return html`<${Card} id="preview" title=${KINDS[kind].title}><div class="stack">
    ${error?.code === "no_address" ? address : question}
    <${Offer} ...${{ change, order, onSaved }} />
    ${isForDeadCard && hint(RESTORE_INSTEAD)}
  </div><//>`;
}

/** The one step that may be taken now. @param {{step: ChangeStep, masternode: Masternode}} props */
function OpenStep({ step, masternode }) {
  const now = useOverview().time;
  if (step.obstacle) return html`<${Outcome} tone="warn" text=${step.obstacle} />`;

  const fields = step.fields.map(
    (field) => html`<${WalletField} ...${field} rows=${Math.ceil(field.text.length / 28)} />`,
  );
  return html`<div id="open-step" class="stack" data-open=${step.id}>
    ${caution(step.refusal)}
    <p>${step.text} ${step.expected_at !== null && `Expected ${expected(step.expected_at, now)}.`}</p>
    ${step.qr && html`<${QrCode} text=${step.qr} label="For your wallet to scan" />`}
    ${step.recipes.length > 0 ? html`<${Recipes} recipes=${step.recipes} masternode=${masternode} />` : fields}
    ${step.id === "new_key" && html`<a class="button" href="#/settings/start-over/new-key">Get a new key</a>`}
  </div>`;
}

/**
 * Asks only for the reward address, since an address that is pasted as the owner would ask for a second collateral.
 * `draft` is what was typed and not saved, or null.
 * @param {Props & {saved: string, draft: string | null, onDraft: (draft: string | null) => void}} props
 */
function CorrectReward({ masternode, onSaved, saved, draft, onDraft }) {
  /** @param {Masternode} [answer] */
  function finish(answer) {
    onSaved(answer);
    onDraft(null);
  }
  const form = html`<${GivenForm} id="addresses" onSaved=${finish}>
    <${Field} name="reward" label="Your new address for rewards" required pattern=".*\\S.*"
      value=${draft ?? saved} onInput=${typed(onDraft)} />
  <//>`;
  // A text that is folded away would hide the transaction for no visible reason.
  return html`<${Fold} id="correct" title="Correct the new address" onToggle=${() => onDraft(null)}>
    ${masternode.given.configured ? hint(CONFIGURED) : form}
  <//>`;
}

/** Promises a message only if the board knows that it can send one. */
function SwitchOffAlert() {
  /** @type {Status["alerts"] | undefined} */
  const alerts = usePolled("v1/status", 30).answer?.alerts;
  if (!alerts) return null;
  if (!alerts.contact) {
    return html`<p class="small">
      <a href="#/settings/alerts">Turn on alerts</a>, to be told when the board is no longer needed.
    </p>`;
  }
  const canSend = alerts.is_sending && alerts.reaches_contact && !alerts.error && !alerts.muted_until;
  return hint(`${canSend ? "You get an alert" : "This page says"} when the board is no longer needed.`);
}

/** @param {Props & {change: Change}} props */
function Progress({ change, masternode, onSaved }) {
  const { Button, problem, run } = useControls();
  const [draft, setDraft] = useState(/** @type {string | null} */ (null));
  const saved = change.reward ?? "";
  // The transaction has the saved address, so it must not stand beside another.
  const isUnsaved = draft !== null && draft.trim() !== saved;
  async function close() {
    await ask("v1/masternode/change", { kind: null });
    onSaved();
    location.hash = "#/home";
  }

  const open = change.steps.find((step) => !step.is_done);
  const openStep = isUnsaved
    ? html`<${Outcome} tone="warn" text="Save the address that you have typed. The step then appears here." />`
    : html`<${OpenStep} step=${open} masternode=${masternode} />`;
  const correction = html`<${CorrectReward} ...${{ masternode, onSaved, saved, draft }} onDraft=${setDraft} />`;
  const steps = change.steps.map((step) => ({
    ...step,
    isDone: step.is_done,
    body: step === open && openStep,
  }));
  const isToSwitchOff = steps.some((step) => step.id === "switch_off");

  const hasSent = steps.some((step) => step.isDone && step.id !== "add_coins");
  const [stop, yes] = hasSent ? ["Close this guide", "Yes, close it"] : ["Call it off", "Yes, call it off"];

  const result = html`<${Outcome} tone="good" text=${change.summary} />
    <${IfWriting}><${Button} id="close" class="primary" action=${close}>Close<//><//>`;
  const waysOut = html`
    ${isToSwitchOff && html`<${SwitchOffAlert} />`}
    <${Fold} title="What it costs"><${Costs} ...${change} /><//>
    ${change.kind === "reward" && html`<${IfWriting}>${correction}<//>`}
    <${IfWriting}><div class="fields"><${Confirm} text=${stop} yes=${yes} onYes=${() => run(close)}>
      <p>This takes back no transaction. If you have sent one, go on with the steps, or the board may earn nothing.</p>
    <//></div><//>`;
  return html`<${Card} id="progress" title=${change.headline} aside=${countDone(steps)}><div class="stack">
    <${Checklist} steps=${steps} />
    ${change.is_done ? result : waysOut}
    ${problem}
  </div><//>`;
}

/** A change that is under way comes before any other. @param {{kind?: string}} props */
function Changes({ kind = "" }) {
  const { masternode, problem, refresh } = useMasternode();
  if (!masternode) return problem;

  const { change } = masternode;
  const props = { masternode, onSaved: refresh };
  const isChosen = Object.hasOwn(KINDS, kind);
  const proposed = change?.is_begun ? null : change;
  function choose() {
    const progress = change?.is_begun && html`<${Progress} ...${props} change=${change} />`;
    if (progress && !change.is_done) return progress;

    const shown = isChosen ? kind : proposed?.kind;
    const preview =
      shown &&
      html`<${Preview} key=${shown} ...${props} kind=${shown} proposed=${proposed?.kind === shown ? proposed : null} />`;
    return isChosen ? preview : html`${progress || preview}<${Menu} ...${props} />`;
  }
  return html`${problem}${choose()}`;
}

/** The view `#/change`, and `#/change/KIND`. @param {{route: string[]}} props */
export function Guide({ route: [kind] }) {
  return html`<p><a href=${kind ? "#/change" : "#/home"}>← ${kind ? "All changes" : "My node"}</a></p><${Changes} kind=${kind} />`;
}

export const Unregister = () => html`<${Changes} kind="leave" />`;
