// The form of the setup page, in which the owner joins a network or starts a new one.

import { ask } from "./api.js";
import { BROWSER_ZONE } from "./format.js";
import { RestoreForm } from "./setup-restore.js";
import { Field, FileButton, Switch, WHO_SEES, typed, useControls } from "./tools.js";
import { Card, Problem, caption, caution, hint, html, useEffect, useState } from "./ui.js";

/** @typedef {{code?: string, message?: string, action?: string}} Refusal */
/** @typedef {{join?: string, network?: string, name?: string, local_clock?: boolean, mailbox?: boolean, time_zone?: string} & Restore} Wish */
/** @typedef {{file?: string, password?: string, way?: string, peer?: string, cold_key?: string}} Restore */
/** @typedef {{network: string, id: string, needs: string, trust: {who: string, power: string, keys: string[]}[], warnings: string[]}} PublicNetwork */
/** @typedef {{public?: PublicNetwork | null, own_network?: boolean, error?: Refusal}} Preview `public` is null for an invitation */
/**
 * `failure` says why the board has given up on the last wish.
 * @typedef {{failure?: Refusal | null, onSend: (wish: Wish, isOwn?: boolean) => Promise<void>, previewPath?: string}} Sending
 */

/** How long the visitor has to stop typing before the board looks at the text. */
const TYPING_PAUSE_MS = 300;
const BACKUP_MARK = "BEGIN-HYPERNODE-BACKUP-";
const MODES = { join: { title: "Join one" }, found: { title: "Start a new one" }, restore: { title: "Restore" } };
/** A name that the board has given itself says nothing about its owner. */
const DEFAULT_HOST = /^(hypernode|raspberrypi|localhost)/;

const NO_JOIN_LINE = {
  message: "This is a friend's invitation.",
  action: "To leave your coin for it, choose Start over.",
};
const ASK_AGAIN = "Ask your friend for a new invitation.";
/** Our words for the codes of errors. For any other code the board's own message is shown. @type {Record<string, string>} */
const PROBLEMS = {
  bad_network: "A network's name is short, and has only the letters a to z, digits and dashes.",
  too_large: "This text is too long. Paste only the part with the invitation or the join line.",
  used: `Somebody has used this invitation already, or it was withdrawn. ${ASK_AGAIN}`,
  expired: `This invitation has expired. ${ASK_AGAIN}`,
  not_invited: "Whoever made this invitation is not a member. Ask a member for a new one.",
  other_history: `This invitation no longer fits its network. ${ASK_AGAIN}`,
  other_network: `Another network answers at the address in this invitation. ${ASK_AGAIN}`,
};

/** Rewords a refusal for somebody who has no terminal. @param {Refusal} refusal */
export function explain({ code = "", message = "", action = "" }) {
  const say = (/** @type {string} */ message, action = "") => ({ message, action });
  if (code === "bad_invitation") {
    const [what, ...advice] = message.split("; ");
    if (!message.startsWith("this is no invitation:")) return say(what, advice.join("; "));
    if (message.includes("several")) return say("This text holds several invitations. Paste only yours.");
    if (message.includes("character"))
      return say("A part of the invitation is missing or wrong. Copy all of it again.");
    return say("This board cannot read that invitation.", ASK_AGAIN);
  }
  if (code === "bad_name") {
    if (!message.includes("cannot have")) return say(message);
    const spelt = /write (\S+)$/.exec(message)?.[1];
    return say("A name can have only the letters a to z, digits and dashes.", spelt && `Try ${spelt}.`);
  }
  return code in PROBLEMS ? say(PROBLEMS[code]) : say(message, action);
}

/** The pasted text, and the board's preview of it. A preview always belongs to the present text. @param {string} previewPath */
function useJoinText(previewPath) {
  const [{ text, preview }, setState] = useState(/** @type {{text: string, preview?: Preview}} */ ({ text: "" }));
  /** @returns {Promise<Preview>} */
  async function loadPreview() {
    const preview = await ask(previewPath, { join: text }).catch((error) => ({ error }));
    setState((now) => (now.text === text ? { text, preview } : now));
    return preview;
  }
  useEffect(() => {
    if (!text || preview || text.includes(BACKUP_MARK)) return;
    const timer = setTimeout(loadPreview, TYPING_PAUSE_MS);
    return () => clearTimeout(timer);
  }, [text, preview]);
  /** @param {string} text @param {Refusal} [error] why a file has given no text */
  const setText = (text, error) => setState({ text, preview: error && { error } });
  return { text, preview, setText, loadPreview };
}

/**
 * A chosen file's text goes into the field, as if it was pasted.
 * @param {{text: string, isForCoin?: boolean, refusal: Refusal | null, onChange: (text: string) => void}} props
 */
function JoinField({ text, isForCoin, refusal, onChange }) {
  const [label, placeholder, advice] = isForCoin
    ? ["Join line", "hnet1…", "Paste the line from your coin's own site."]
    : [
        "Invitation or join line",
        "hn1… or hnet1…",
        "Paste your friend's whole message, or the line that a coin has published.",
      ];
  return html`<label>${label}
      <textarea id="invitation" rows="4" required placeholder=${placeholder} autocapitalize="none"
        spellcheck=${false} aria-describedby="invitation-hint" value=${text} onInput=${typed(onChange)} />
    </label>
    <${Problem} error=${refusal && explain(refusal)} />
    <p id="invitation-hint" class="soft small">${advice}</p>
    <${FileButton} kind="network file" onRead=${onChange}>Choose a network file instead<//>`;
}

const MailboxConsent = () => html`<label class="choice">
  <input type="checkbox" name="mailbox" defaultChecked />
  <span>Find the other homes again when an internet address changes
    ${caption(`Only while a home is missing, this board leaves its address, encrypted, in a mailbox at ntfy.sh. ${WHO_SEES}`)}
  </span>
</label>`;

/** @param {{id: string, children: unknown}} props the children are a hint, and the others go to `Field` */
function NameField({ id, children, ...field }) {
  return html`<${Field} id=${id} required aria-describedby="${id}-hint" ...${field} />
    <p id="${id}-hint" class="soft small">${children}</p>`;
}

/** @param {PublicNetwork & {isOwn?: boolean}} props */
function NetworkPreview({ network, id, needs, trust, warnings, isOwn }) {
  return html`<section id="preview" class="stack" aria-live="polite">
    <h3>Public network: ${network}</h3>
    <p class="soft small">Its id is <code>${id}</code></p>
    <p>This decides whom your board trusts, so take the line or the file only from the coin's own site.</p>
    ${trust.map(
      ({ who, power, keys }) => html`<details>
        <summary><b>${who}.</b> <span class="soft">${power}</span></summary>
        ${keys.map((key) => html`<code>${key}</code>`)}
      </details>`,
    )}
    ${caution(warnings.join(" "))}
    ${!isOwn && hint(`${needs} Joining moves no coins. The next page shows how to register.`)}
  </section>`;
}

/** @param {Sending & {host: string | null, tab?: string, isForCoin?: boolean}} props `isForCoin` asks only for a coin's join line */
export function SetupForm({ host, tab, failure, onSend, previewPath, isForCoin }) {
  const [mode, setMode] = useState(tab === "found" ? tab : "join");
  const [name, setName] = useState(host && !DEFAULT_HOST.test(host) ? host : "");
  const [network, setNetwork] = useState("");
  const { text, preview, setText, loadPreview } = useJoinText(previewPath ?? "setup/preview");
  const { Form, Button, isBusy, error } = useControls();
  // A failure is shown only until the owner pastes another text or chooses the other mode.
  const [sent, setSent] = useState({ mode, text });
  const lastFailure = !isBusy && sent.mode === mode && sent.text === text ? (error ?? failure) : null;
  const isJoining = mode === "join";
  const publicNetwork = isJoining && preview?.public;
  const isOwn = isJoining && preview?.own_network;
  const isBackup = text.includes(BACKUP_MARK);
  const isInvitation = preview && !preview.public;
  const textRefusal = preview?.error ?? (isForCoin && isInvitation ? NO_JOIN_LINE : null);
  const asksName = !publicNetwork && !isForCoin;

  /** @param {Record<string, string>} values */
  async function send({ mailbox }) {
    if (isJoining && (!preview || preview.error)) {
      // Nobody joins a public network without having seen whom it trusts.
      const loaded = await loadPreview();
      // The reason stands below the field, which a phone may have scrolled away.
      if (loaded.error) document.getElementById("invitation")?.focus();
      if (loaded.error || loaded.public) return;
    }
    if (isForCoin && !publicNetwork) return;
    setSent({ mode, text });
    const member = publicNetwork ? {} : { name, mailbox: Boolean(mailbox) };
    const target = isJoining ? { join: text } : { network: network.trim() };
    await onSend({ ...target, ...member, time_zone: BROWSER_ZONE }, isOwn);
  }
  function nameButton() {
    if (publicNetwork) return isOwn ? "Use this line" : `Join ${publicNetwork.network}`;
    if (isForCoin) return "Check the line";
    return isJoining ? "Ask to join" : "Start the network";
  }
  const joinField = html`<${JoinField} ...${{ text, isForCoin }} refusal=${textRefusal} onChange=${setText} />`;
  const networkField = html`
    <${NameField} key="network" id="network" label="Name of the network" placeholder="village"
      value=${network} onInput=${typed(setNetwork)}>You are its first member, and can invite friends afterwards.<//>`;
  const nameField = html`
    <${NameField} key="name" id="name" label="Your name" placeholder="anna"
      value=${name} onInput=${typed(setName)}>What the other members call you.<//>`;
  const modes = html`<${Switch} label="Network" options=${MODES} chosen=${mode} onChoose=${setMode} />`;
  // The problem stands above the button, where a phone's keyboard does not hide it.
  const form = html`<${Form} action=${send}>
    ${isJoining ? joinField : networkField}
    ${publicNetwork && html`<${NetworkPreview} ...${publicNetwork} isOwn=${isOwn} />`}
    ${asksName && nameField}
    ${asksName && html`<${MailboxConsent} />`}
    <${Problem} error=${lastFailure && !(isJoining && textRefusal) && explain(lastFailure)} />
    <${Button} id="send" class="primary">${nameButton()}<//>
  <//>`;
  const offer = html`<p class="note idle" role="status">This is the backup of a board, and no network file.</p>
    <div class="stack">
      <button id="to-restore" class="primary" onClick=${() => setMode("restore")}>Restore it</button>
      <button onClick=${() => setText("")}>Back</button>
    </div>`;
  const restore = html`<${RestoreForm} ...${{ failure, onSend, previewPath }} given=${isBackup ? text : ""} />`;
  const choice = isJoining && isBackup ? offer : form;
  return html`<${Card} id="choice" title=${isForCoin ? "Your coin's join line" : "Choose a network"}>
    ${(!isForCoin || !isJoining) && modes}${mode === "restore" ? restore : choice}
  <//>`;
}
