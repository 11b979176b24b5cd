// The forms with a password: logging in, claiming a node, and changing the password.

import { ask, setToken } from "./api.js";
import { duration } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { Field, useControls } from "./tools.js";
import { Card, Fold, html, softText, useState } from "./ui.js";

/** @import { Login } from "./types.js" */

/** @param {{name: string, label: string, isNew?: boolean}} props */
function PasswordField({ name, label, isNew = false }) {
  const [isShown, setShown] = useState(false);
  return html`<div class="fields password">
    <${Field} ...${{ label, name }} type=${isShown ? "text" : "password"} required autocorrect=${false}
      minlength=${isNew ? 8 : null} placeholder=${isNew ? "At least 8 characters" : null}
      autocomplete=${isNew ? "new-password" : "current-password"} />
    <button type="button" onClick=${() => setShown(!isShown)}>${isShown ? "Hide" : "Show"}</button>
  </div>`;
}

/**
 * Posts its fields to `path`, and keeps the token of the answer. Password managers need the hidden user name.
 * @param {{path: string, button: string, onDone?: () => void, children: unknown}} props
 */
function PasswordForm({ path, button, onDone, children }) {
  const { Form, Button, problem } = useControls();
  /** @param {object} values @param {HTMLFormElement} form */
  async function submit(values, form) {
    setToken((await ask(path, values)).token);
    form.reset();
    onDone?.();
  }
  return html`<${Form} action=${submit}>
    <input hidden autocomplete="username" value="hypernode" />
    ${children}
    ${problem}
    <div class="fields"><${Button} class="primary">${button}<//></div>
  <//>`;
}

/** @param {Login} props */
function HowToClaim({ is_card }) {
  const card = html`<p class="soft">
      To set a new one, switch the board off, and put its card into a computer. Write this into the
      file <code>rpi-preseed.toml</code> on the card, and create that file if it is not there:
    </p>
    <pre class="note idle">${"[hypernode]\nreset_password = true"}</pre>
    ${softText("Start the board, and choose a password here within an hour.")}`;
  return html`${is_card && card}
    <p class="soft">
      In a terminal, <code>hypernode page</code> prints a link that logs you in,
      and <code>sudo hypernode page --reset-password</code> one that lets you choose a password.
    </p>`;
}

/** @param {Login} login */
const mayClaim = (login) => login.has_claim_link || login.claim_seconds_left !== null;

/**
 * Claims the board or logs in. One form does both, so that its error stays if somebody else has claimed the board first.
 * @param {{login: Login}} props
 */
function LoginForm({ login }) {
  const { has_password, claim_seconds_left: seconds } = login;
  const isClaim = mayClaim(login);
  if (!isClaim && !has_password) {
    const how = login.is_card
      ? "It accepts one only for an hour, and only from its own wifi or router."
      : "If it has printed a link at its start, as a container does in its log, open that.";
    return html`<p>This board has no password yet. ${how}</p>
      <${HowToClaim} ...${login} />`;
  }
  return html`<${PasswordForm} path=${isClaim ? "claim" : "login"} button=${isClaim ? "Set the password" : "Log in"}>
      ${seconds !== null && softText(`Whoever sets the password first owns this board. You have ${duration(seconds * 1000)} for that.`)}
      <${PasswordField} name="password" label=${isClaim ? "New password" : "Password of this board"} isNew=${isClaim} />
    <//>
    ${!isClaim && html`<${Fold} class="small" title="Forgot the password?"><${HowToClaim} ...${login} /><//>`}`;
}

/** @param {{login: Login | null}} props */
export function LoginCard({ login }) {
  if (!login) return null;
  const title = mayClaim(login) ? "Choose a password" : "Log in";
  return html`<${Card} id="login" title=${title}><${LoginForm} login=${login} /><//>`;
}

/** Stands in the place of what only the owner may see. */
export function LogIn() {
  return html`<${LoginCard} login=${usePolled("login", 5).answer} />`;
}

/** Asks for a password at once if the visitor has come by a link that may set one. */
export function ClaimByLink() {
  const login = usePolled("login", 60).answer;
  return login?.has_claim_link && html`<${LoginCard} login=${login} />`;
}

export function Password() {
  const { canWrite } = useOverview();
  const login = usePolled("login", 5).answer;
  const [isChanged, setChanged] = useState(false);
  function content() {
    if (!login) return null;
    if (mayClaim(login) || !login.has_password) return html`<${LoginForm} login=${login} />`;
    if (!canWrite) return softText("This login can only look.");
    return html`<${PasswordForm} path="v1/password" button="Change the password" onDone=${() => setChanged(true)}>
      ${softText("A new password logs out all other browsers, and ends all login links. The tokens of programs stay valid.")}
      <${PasswordField} name="old_password" label="Present password" />
      <${PasswordField} name="password" label="New password" isNew />
    <//>`;
  }
  return html`<${Card} id="password" title="Password">
    ${content()}
    ${isChanged && html`<p class="note good" role="status">The password is changed. An earlier backup keeps the old one, so <a href="#/settings/backup">download a new backup</a>.</p>`}
  <//>`;
}
