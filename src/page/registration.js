// A holder's way from the address of the coins to the first block, and the way out again.
//
// The page never sees a wallet's keys. It shows what to send, and the node reports what the ledger made of it.

import { ask } from "./api.js";
import { coins, expected } from "./format.js";
import { every, useAction, useAnswer } from "./live.js";
import { Checklist } from "./steps.js";
import { Field, IfWriting, Outcome, submitting } from "./tools.js";
import { Card, Copyable, Problem, html, useRef, useState } from "./ui.js";

/** @import { Masternode, Overview, Transaction } from "./types.js" */
/** @typedef {{overview: Overview, masternode: Masternode, onSaved: () => void}} Props */

/** The verdicts on a transaction that say nothing against sending it. */
const UNJUDGED = ["unchecked", "no_owner"];

/**
 * What the node knows of its registration and its earnings. `refresh` asks again at once.
 * @param {Overview} overview
 * @returns {{masternode: Masternode | null, error: import("./api.js").Failure | null, refresh: () => void}}
 */
export function useMasternode(overview) {
  const [saves, setSaves] = useState(0);
  const { answer, error } = useAnswer(
    overview.access === "none" ? null : "v1/masternode",
    `${every(overview, 3)} ${saves}`,
  );
  return { masternode: answer, error, refresh: () => setSaves((it) => it + 1) };
}

/** @param {Props} props */
function AddressForm({ overview, masternode: { given, transaction, register_with }, onSaved }) {
  const { isBusy, error, run } = useAction();
  if (given.configured)
    return html`<p class="soft small">This is fixed in the board's configuration, so the page cannot change it.</p>`;
  const save = (/** @type {object} */ values) => ask("v1/masternode", values).then(onSaved);
  const ownerLabel = register_with ? "Owner, as the command has printed it" : "PoW address that holds your coins";
  const rewardLabel = register_with
    ? "Reward address, as the command has printed it"
    : "PoW address for rewards, if it is another one";
  return html`<${IfWriting} overview=${overview}>
    <form id="addresses" class="stack" onSubmit=${submitting(run, save)}>
      <${Field} name="owner" required=${!register_with} defaultValue=${given.owner ?? ""} label=${ownerLabel} />
      <details open=${Boolean(given.reward || given.ip)}>
        <summary class="opens small">Reward address and IP address</summary>
        <${Field} name="reward" defaultValue=${given.reward ?? ""} label=${rewardLabel} />
        <${Field} name="ip" defaultValue=${given.ip ?? ""} placeholder=${transaction?.ip} label="Public IP address of this board" />
      </details>
      <${Problem} error=${error} />
      <button class="primary" aria-disabled=${isBusy}>Save</button>
    </form>
  <//>`;
}

/**
 * The addresses that the owner has given. The form is folded away unless the owner's address `isNeeded` and missing.
 * @param {Props & {isNeeded: boolean}} props
 */
function Addresses({ isNeeded, ...props }) {
  const { given } = props.masternode;
  const frame = useRef(/** @type {HTMLElement | null} */ (null));
  // The button that was pressed goes away, so the keyboard goes on from here.
  function onSaved() {
    frame.current?.focus();
    props.onSaved();
  }
  const form = html`<${AddressForm} ...${props} onSaved=${onSaved} />`;
  return html`<div tabindex="-1" ref=${frame}>
    ${
      isNeeded && !given.owner
        ? form
        : html`<details id="change" key=${JSON.stringify(given)}>
            <summary class="opens small">${given.owner ? "Change your addresses" : "Enter your addresses"}</summary>
            <p class="soft small">This changes nothing on the ledger. The board warns you if what is registered differs from them.</p>
            ${form}
          </details>`
    }
  </div>`;
}

/** @param {Props} props */
function IpForm({ overview, onSaved }) {
  const { isBusy, error, run } = useAction();
  return html`<${IfWriting} overview=${overview}>
    <form id="ip" class="stack" onSubmit=${submitting(run, (values) => ask("v1/masternode", values).then(onSaved))}>
      <${Field} name="ip" required label="Your public IPv4 address, as your router shows it" />
      <${Problem} error=${error} />
      <button class="primary" aria-disabled=${isBusy}>Save</button>
    </form>
  <//>`;
}

/** @param {{id: string, label: string, rows: number, text: string}} props */
function WalletField({ id, label, rows, text }) {
  return html`<div class="wallet-field" id=${id}><span class="soft small">${label}</span><${Copyable} key=${text} label=${label} rows=${rows} text=${text} /></div>`;
}

/** @param {{operation: string, data: string}} props */
function WalletFields({ operation, data }) {
  return html`
    <${WalletField} id="operation" label="Operation" rows=${1} text=${operation} />
    <${WalletField} id="data" label="Data" rows=${data.length > 70 ? 5 : 3} text=${data} />
  `;
}

/** @param {Props & {transaction: Transaction}} props */
function Send({ transaction, ...props }) {
  const { verdict, message, command, data, collateral, missing, ip } = transaction;
  // With coins missing, a registration may still be accepted, but with less weight.
  const tone = verdict === "ok" && !missing ? "good" : UNJUDGED.includes(verdict) ? "idle" : "warn";
  const fields = command
    ? html`<${WalletField} id="command" label="Run this where your wallet is" rows=${5} text=${command} />`
    : html`<p>With your wallet, send 0 coins from that address to itself, with these two fields:</p><${WalletFields} ...${transaction} />`;
  return html`<div id="transaction" class="stack" data-verdict=${verdict}>
    <${Outcome} tone=${tone} text=${!(command && verdict === "ok" && ip !== "0.0.0.0") && message} />
    ${
      data === null
        ? html`<${IpForm} ...${props} />`
        : tone === "warn"
          ? html`<details id="anyway"><summary class="opens small">Show the transaction anyway</summary><div class="stack">${fields}</div></details>`
          : fields
    }
    <p class="soft small">
      Each ${coins(collateral)} coins give a weight of 1, up to 3. They stay in your wallet. If you spend them, the registration ends.
    </p>
  </div>`;
}

/** The steps up to the first block. Only the first one that is not done asks for anything. @param {Props} props */
export function Registering(props) {
  const { registration, given, transaction, turn, register_with } = props.masternode;
  const { stage, height, next_at, cause, data } = registration;
  const [now, isSent, isCounted] = [
    props.overview.time,
    transaction === null,
    stage === "counted" || stage === "active",
  ];
  const hasOwner = isSent || Boolean(given.owner || register_with);
  const address = {
    id: "owner",
    title: "Say where your coins are",
    isDone: hasOwner,
    about: hasOwner
      ? !isSent && html`<code>${given.owner}</code>`
      : `You need ${coins(transaction?.collateral ?? "")} coins and a small fee. Never enter a private key here.`,
    body: !isSent && html`<${Addresses} ...${props} isNeeded />`,
  };
  const due = (/** @type {string} */ during, /** @type {number | null} */ at) =>
    stage === during && at !== null && `Expected ${expected(at, now)}.`;
  const refused = cause?.startsWith("bad_") && data && html`The refused one had this data: <code>${data}</code>`;
  const steps = [
    ...(register_with ? [] : [address]),
    {
      id: "send",
      title: stage === "refused" || stage === "ended" ? "Send a new registration" : "Send the registration",
      isDone: isSent,
      about: isSent ? height !== null && `It is in block ${height} of the ledger.` : refused,
      body:
        hasOwner &&
        transaction &&
        html`<${Send} ...${props} transaction=${transaction} />${register_with && html`<${Addresses} ...${props} />`}`,
    },
    { id: "counted", title: "The network counts it", isDone: isCounted, about: due("seen", next_at) },
    { id: "active", title: "This board gets its turns", isDone: stage === "active", about: due("counted", next_at) },
    { id: "block", title: "It forges its first block", isDone: false, about: due("active", turn.at) },
  ];
  const aside = html`<span class="soft small">${steps.filter((it) => it.isDone).length} of ${steps.length} done</span>`;
  return html`<${Card} id="registering" title="Register this board" aside=${aside}><${Checklist} steps=${steps} /><//>`;
}

/** What the ledger has. Somebody can copy a pending registration and be first, so this is never hidden. @param {Props} props */
export function Registered(props) {
  const {
    address,
    registration: { entry, stage, voting },
    transaction,
  } = props.masternode;
  return (
    entry &&
    html`<${Card} id="registered" title=${stage === "ended" || stage === "ending" ? "What was registered" : "Registration"}>
      <dl class="facts">
        <dt>Owner</dt><dd><code>${entry.owner}</code></dd>
        <dt>Rewards to</dt><dd>${entry.reward === entry.owner ? "the owner" : html`<code>${entry.reward}</code>`}</dd>
        <dt>Weight</dt><dd>${entry.weight}${voting && ", with a vote on seals"}</dd>
        <dt>This board</dt><dd><code>${address}</code><br /><span class="soft">${entry.ip !== "0.0.0.0" && `at ${entry.ip}:${entry.port}`}</span></dd>
      </dl>
      ${!transaction && html`<${Addresses} ...${props} />`}
    <//>`
  );
}

/** @param {{overview: Overview}} props */
export function Unregister({ overview }) {
  const { masternode, error } = useMasternode(overview);
  /** @param {Masternode} it */
  function steps({ registration, leave, register_with }) {
    if (!["seen", "counted", "active"].includes(registration.stage))
      return html`<p>${registration.message} ${registration.next}</p>`;
    return html`
      ${
        leave && !register_with
          ? html`<p>With your wallet, send 0 coins from <code>${leave.from}</code> to itself, with these two fields. Spending the collateral has the same effect.</p>
              <${WalletFields} ...${leave} />`
          : html`<p>Spend the collateral with your wallet. That ends the registration.</p>`
      }
      <p class="note warn">Keep this board running until its registration has ended. Until then, the network counts on its vote.</p>
    `;
  }
  return html`<${Card} id="leave" title="End your registration">${masternode && steps(masternode)}<${Problem} error=${error} /><//>`;
}
