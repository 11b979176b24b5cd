// A holder's way from the address of the coins to the first block. Later changes are in guide.js.
//
// The page never sees a wallet's keys. It shows what to send, and the node reports what the ledger made of it.

import { ask } from "./api.js";
import { coins, expected } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { Checklist, countDone } from "./steps.js";
import { QrCode } from "./qr.js";
import { Recipes, Steps, WalletField } from "./recipes.js";
import { CONFIGURED, Field, IfWriting, Outcome, Switch, useControls, useRemembered } from "./tools.js";
import { Card, Fold, hint, html, useRef, useState } from "./ui.js";

/** @import { Masternode, Transaction } from "./types.js" */
/** @typedef {{masternode: Masternode, onSaved: (answer?: Masternode) => void}} Props */

/** The verdicts on a transaction that say nothing against sending it. */
const UNJUDGED = ["unchecked", "no_owner"];

/**
 * What the node knows of its registration and its earnings. `refresh` takes the answer to a POST, so that no
 * transaction with the earlier addresses stays on the screen. Without one it asks again at once.
 */
export function useMasternode() {
  const polled = usePolled(useOverview().access === "none" ? null : "v1/masternode", 3);
  /** @type {Props["onSaved"]} */
  const refresh = (saved) => (saved ? polled.replace(saved) : polled.refresh());
  return { ...polled, masternode: /** @type {Masternode | null} */ (polled.answer), refresh };
}

/** @param {Pick<Props, "onSaved"> & {id: string, children: unknown}} props */
export function GivenForm({ id, onSaved, children }) {
  const { Form, Button, problem } = useControls();
  const save = (/** @type {object} */ values) => ask("v1/masternode", values).then(onSaved);
  return html`<${IfWriting}><${Form} id=${id} action=${save}>
    ${children}${problem}<${Button} class="primary">Save<//>
  <//><//>`;
}

/** @param {Props} props */
export function AddressForm({ masternode: { given, transaction, register_with, wallet }, onSaved }) {
  if (given.configured) return hint(CONFIGURED);
  /** @param {"owner" | "reward"} name @param {string} label */
  const field = (name, label, required = false) =>
    html`<${Field} ...${{ name, label, required }} defaultValue=${given[name] ?? ""} />`;
  const [owner, reward] = register_with
    ? ["Owner, as the command has printed it", "Reward address, as the command has printed it"]
    : ["PoW address that holds your coins", "PoW address for rewards, if it is another one"];
  const fields = wallet?.coin
    ? html`${field("reward", "Your address for rewards", true)}<input type="hidden" name="owner" />`
    : html`${field("owner", owner, !register_with)}
        <${Fold} title="Reward address and IP address" open=${Boolean(given.reward || given.ip)}>
          ${field("reward", reward)}
          <${Field} name="ip" defaultValue=${given.ip ?? ""} label="IP address to publish on the coin's chain, for ever"
            placeholder=${transaction?.ip_source === "peers" ? transaction.ip : "None"} />
        <//>`;
  return html`<${GivenForm} id="addresses" onSaved=${onSaved}>${fields}<//>`;
}

/**
 * The addresses that the owner has given. The form is folded away unless an address `isNeeded`. `onEdit` is told
 * whether the form differs from what is saved.
 * @param {Props & {isNeeded: boolean, onEdit?: (differs: boolean) => void}} props
 */
function Addresses({ isNeeded, onEdit, ...props }) {
  const { given, transaction } = props.masternode;
  const frame = useRef();
  /** The button that was pressed goes away, so the keyboard goes on from here. @param {Masternode} [answer] */
  function onSaved(answer) {
    frame.current?.focus();
    onEdit?.(false);
    props.onSaved(answer);
  }
  function onInput() {
    const fields = [...(frame.current?.querySelectorAll("input") ?? [])];
    onEdit?.(fields.some((field) => field.value !== field.defaultValue));
  }
  const form = html`<${AddressForm} ...${props} onSaved=${onSaved} />`;
  const title = `${given.owner || given.reward ? "Correct" : "Enter"} the addresses that this board expects`;
  const folded = html`<${Fold} id="change" key=${JSON.stringify(given)} title=${title}>
    ${!transaction && hint("The board warns you if the registration has others. This changes nothing on the ledger.")}${form}
  <//>`;
  return html`<div tabindex="-1" ref=${frame} onInput=${onInput}>${isNeeded ? form : folded}</div>`;
}

/** @param {{operation: string, data: string, masternode: Masternode}} props */
function Instructions({ operation, data, masternode }) {
  const { wallet, link } = masternode;
  if (wallet?.coin) return html`<${Weights} masternode=${masternode} />`;
  if (wallet) return html`<${Recipes} recipes=${wallet.recipes} masternode=${masternode} />`;
  return html`
    <p>With your wallet, send 0 coins from that address to itself, with these two fields:</p>
    <${WalletField} id="operation" label="Operation" rows=${1} text=${operation} />
    <${WalletField} id="data" label="Data" rows=${data.length > 70 ? 5 : 3} text=${data} />
    ${link && html`<${WalletField} id="link" label="Or both as a link for Bismuth's wallets" rows=${5} text=${link} />`}
    ${link && html`<${QrCode} text=${link} label="The link, for a wallet to scan" />`}
  `;
}

/** On Bitcoin's relatives, each weight has its own transaction. @param {Props} props */
function Weights({ masternode }) {
  const { choices = [], unit } = masternode.wallet ?? {};
  const [chosen, choose] = useRemembered("weight");
  const options = choices.map(({ amount }) => ({ title: `${amount} ${unit}` }));
  return html`<${Switch} label="Collateral" options=${options} chosen=${chosen || "0"} onChoose=${choose} />
    <${Recipes} recipes=${choices[Number(chosen)].recipes} masternode=${masternode} />`;
}

/** @param {Props & {transaction: Transaction}} props */
function Send({ transaction, masternode, onSaved }) {
  const { wallet } = masternode;
  const { verdict, message, data, collateral, missing } = transaction;
  // With coins missing, a registration may still be accepted, but with less weight.
  const tone = verdict === "ok" && !missing ? "good" : UNJUDGED.includes(verdict) ? "idle" : "warn";
  let body = html`<${Instructions} ...${transaction} masternode=${masternode} />`;
  if (data === null) {
    body = html`<${GivenForm} id="ip" onSaved=${onSaved}>
      <${Field} name="ip" required label="Your public IPv4 address, as your router shows it" />
    <//>`;
  } else if (tone === "warn") {
    body = html`<${Fold} id="anyway" title="Show the transaction anyway"><div class="stack">${body}</div><//>`;
  }
  return html`<div id="transaction" class="stack" data-verdict=${verdict}>
    <${Outcome} tone=${tone} text=${!(wallet && verdict === "ok") && message} />
    ${body}
    ${hint(`Each ${coins(collateral)} ${wallet?.unit || "coins"} give a weight of 1, up to 3. They stay in your wallet. If you spend them, the registration ends.`)}
  </div>`;
}

/** The steps of a board that is not active yet. Only the first one that is not done asks for anything. @param {Props} props */
export function Registering(props) {
  const { registration, given, transaction, register_with, wallet, change } = props.masternode;
  const { stage, height, next_at, cause, data } = registration;
  const now = useOverview().time;
  const [isUnsaved, setUnsaved] = useState(false);
  // The guide says what to send then, and in which order.
  if (change && !change.is_done && (change.is_begun || cause === "other_node")) return null;

  const isSent = transaction === null;
  const coin = wallet?.coin;
  const isByCommand = register_with && !coin;
  const hasAddress = isSent || (coin ? transaction.verdict !== "no_reward" : Boolean(given.owner || isByCommand));
  const addresses = html`<${Addresses} ...${props} isNeeded=${!hasAddress} onEdit=${setUnsaved} />`;
  const address = {
    id: "owner",
    title: coin ? "Say where your rewards go" : "Say where your coins are",
    isDone: hasAddress,
    about: hasAddress
      ? !isSent && html`<code>${coin ? given.reward : given.owner}</code>`
      : `You need ${coins(transaction?.collateral ?? "")} ${wallet?.unit || "coins"} and a small fee. ${wallet?.needs ?? ""} Never enter a private key here.`,
    body: !isSent && addresses,
  };
  const due = next_at !== null && `Expected ${expected(next_at, now)}.`;
  const refused = cause?.startsWith("bad_") && data && html`The refused one had this data: <code>${data}</code>`;
  // The transaction has the saved addresses, so it must not stand beside others.
  const send = isUnsaved
    ? html`<${Outcome} tone="warn" text="Save the addresses that you have typed. The transaction then appears here." />`
    : html`<${Send} ...${props} transaction=${transaction} />`;
  const steps = [
    ...(isByCommand ? [] : [address]),
    {
      id: "send",
      title: stage === "refused" || stage === "ended" ? "Send a new registration" : "Send the registration",
      isDone: isSent,
      about: isSent ? height !== null && `It is in block ${height} of the ledger.` : refused,
      body: hasAddress && transaction && html`${send}${isByCommand && addresses}`,
    },
    { id: "counted", title: "The network counts it", isDone: stage === "counted" },
    { id: "active", title: "This board earns", isDone: false, about: isSent && due },
    { id: "block", title: "It forges its first block", isDone: false },
  ];
  return html`<${Card} id="registering" title="Register this board" aside=${countDone(steps)}>
    <${Checklist} steps=${steps} />
    ${!isSent && html`<p class="small"><a id="replaces" href="#/change">Does it replace a board that is broken or stolen?</a></p>`}
  <//>`;
}

/** What the ledger has. Somebody can copy a pending registration and be first, so this is never hidden. @param {Props} props */
export function Registered(props) {
  const { address, registration, transaction, wallet, given, warnings } = props.masternode;
  const { entry, stage, voting } = registration;
  if (!entry) return null;

  const needsAddresses =
    !(given.owner || given.reward) || warnings.some(({ code }) => /^(owner|reward)_differs/.test(code));
  const title = stage === "ended" || stage === "ending" ? "What was registered" : "Registration";
  const reward = entry.reward === entry.owner && !wallet?.coin ? "the owner" : html`<code>${entry.reward}</code>`;
  return html`<${Card} id="registered" title=${title}>
    <dl class="facts">
      <dt>${wallet?.coin ? "Collateral" : "Owner"}</dt><dd><code>${entry.owner}</code></dd>
      <dt>Rewards to</dt><dd>${reward}</dd>
      <dt>Weight</dt><dd>${entry.weight}${voting && ", with a vote on seals"}</dd>
      <dt>This board</dt>
      <dd><code>${address}</code><br /><span class="soft">${entry.ip !== "0.0.0.0" && `at ${entry.ip}:${entry.port}`}</span></dd>
    </dl>
    ${wallet?.keeping && html`<${Steps} steps=${[wallet.keeping]} ...${props} />`}
    ${!transaction && html`<div class="fields"><a class="button" id="to-guide" href="#/change">Change or end it</a></div>`}
    ${!transaction && needsAddresses && html`<${Addresses} ...${props} />`}
  <//>`;
}
