// How the homes find each other after a new internet address: the mailbox, a DNS name, and a line to paste.

import { ask } from "./api.js";
import { list } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { CONFIGURED, Field, IfWriting, Outcome, WHO_SEES, useControls } from "./tools.js";
import { Card, Copyable, Fold, hint, html, sentence, useState } from "./ui.js";

/**
 * @typedef {{mailbox: string | null, mailbox_error: string | null, name: string | null, configured: string[],
 *   warning: string | null, missing: string[], line: string | null, dialling: string | null, hosts: string[]}} State
 * @typedef {{state: State, send: (change: object) => Promise<any>}} Props
 */

/** @param {Props} props */
function Mailbox({ state: { mailbox, mailbox_error, configured }, send }) {
  const { Form, Button, problem } = useControls();
  const server = mailbox === "off" ? null : mailbox;
  /** @param {string} value @param {string} text */
  const button = (value, text) =>
    html`<${Button} class=${value === "on" ? "primary" : ""} action=${() => send({ mailbox: value })}>${text}<//>`;
  const controls = html`<div class="fields">
      ${server ? button("off", "Turn it off") : button("on", "Turn it on")} ${!mailbox && button("off", "No, thanks")}
    </div>
    <${Fold} title="Use your own ntfy server">
      <${Form} action=${send}>
        <${Field} name="mailbox" required inputmode="url" placeholder="https://ntfy.example.org"
          label="A server outside your homes. All members need the same one" />
        <${Button}>Use this server<//>
      <//>
    <//>`;
  return html`<${Card} id="mailbox" title="Mailbox" aside=${html`<span class="tag" role="status">${server ? "On" : "Off"}</span>`}>
    <p>A router can get a new internet address at any time. If all homes use the mailbox, they find each other again in about a minute.</p>
    ${hint(`Only while a home is missing, this board leaves its address at ${server ? new URL(server).host : "ntfy.sh"}, encrypted. ${WHO_SEES}`)}
    <${Outcome} tone="warn" text=${mailbox_error && `The mailbox cannot be used at the moment (${mailbox_error}). The board tries again by itself.`} />
    ${configured.includes("mailbox") ? hint(CONFIGURED) : controls}
    ${problem}
  <//>`;
}

/** @param {Props & {fault?: string}} props */
function Name({ state: { name, configured }, send, fault }) {
  const { Form, Button, problem, run } = useControls();
  const form = html`<${Form} action=${send}>
    <${Field} name="name" required inputmode="url" placeholder="anna.example.org"
      label="Your home's name on the internet" />
    <div class="fields">
      <${Button}>Save the name<//>
      ${name && html`<button type="button" onClick=${() => run(() => send({ name: "" }))}>Remove it</button>`}
    </div>
  <//>`;
  return html`<${Card} id="dns-name" title="A name for your home">
    <p>Most routers can keep a name that follows their address: look for <i>dynamic DNS</i>. If the home with the open port has one, nobody needs the mailbox.</p>
    <${Outcome} tone=${fault ? "warn" : "idle"} text=${name && (fault ? sentence(fault) : `Members and new invitations use ${name}.`)} />
    ${configured.includes("name") ? hint(CONFIGURED) : form}
    ${problem}
  <//>`;
}

/** @param {{button: string, send: Props["send"], onAnswer: (state: State) => void}} props the others go to `Field` */
function NoteForm({ button, send, onAnswer, ...field }) {
  const { Form, Button, problem } = useControls();
  return html`<${Form} action=${(/** @type {object} */ values) => send(values).then(onAnswer)}>
    <${Field} ...${field} /><${Button}>${button}<//>${problem}
  <//>`;
}

/** @param {Props} props */
function Lines({ state: { missing }, send }) {
  const [made, setMade] = useState(/** @type {State | null} */ (null));
  const [{ dialling: dialled }, setPasted] = useState({ dialling: "" });
  const isFound = !missing.includes(dialled);
  const progress = isFound
    ? `This board reaches ${dialled}.`
    : `Calling ${dialled}. If this takes more than a minute, send ${dialled} your note instead.`;
  return html`<${Card} id="lines" title="If you have lost each other">
    <p>${missing.length > 0 && `This board does not reach ${list(missing)}. `}The member with the open port makes an address note and sends it to the others, who paste it here.</p>
    <${NoteForm} button="Make my address note" send=${send} onAnswer=${setMade} name="line_to" inputmode="url"
      label="Your internet address. If you leave it empty, the board asks Cloudflare or Nextcloud once" />
    ${
      made &&
      html`<p>It leads to ${list(made.hosts)}. If your router shows another address, enter that above.</p>
        <${Copyable} label="Your address note" rows=${8} text=${`Paste this on your board's page, under Settings, New addresses: ${made.line}`} />`
    }
    <${NoteForm} button="Connect" send=${send} onAnswer=${setPasted}
      name="paste" required placeholder="hnat1…" label="The address note of another member" />
    <${Outcome} tone=${isFound ? "good" : "idle"} text=${dialled && progress} />
  <//>`;
}

export function Reconnect() {
  const { canWrite, reasons } = useOverview();
  const { answer: state, problem, refresh } = usePolled(canWrite ? "v1/reconnect" : null, 3);
  const send = (/** @type {object} */ change) => ask("v1/reconnect", change).finally(refresh);
  const fault = reasons.find((it) => it.code === "wrong_name")?.text;
  const cards =
    state &&
    html`<${Outcome} tone="warn" text=${state.warning && sentence(state.warning)} />
      <${Mailbox} ...${{ state, send }} />
      <${Name} ...${{ state, send, fault }} />
      <${Lines} ...${{ state, send }} />`;
  return html`<${IfWriting}>${problem}${cards}<//>`;
}
