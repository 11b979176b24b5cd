// The forms with a password: logging in, claiming a node, and changing the password.

import { ask, setToken } from "./api.js";
import { duration } from "./format.js";
import { every, useAction, useAnswer } from "./live.js";
import { Card, Problem, html, useState } from "./ui.js";

/** @import { Login, Overview } from "./types.js" */

/** @param {{name: string, label: string, isNew?: boolean}} props */
function PasswordField({ name, label, isNew = false }) {
  const [isShown, setShown] = useState(false);
  return html`<div class="fields password">
    <label>${label}
      <input name=${name} type=${isShown ? "text" : "password"} required minlength=${isNew ? 8 : null}
        placeholder=${isNew ? "At least 8 characters" : null} autocapitalize="none" spellcheck=${false} autocomplete=${isNew ? "new-password" : "current-password"} />
    </label>
    <button type="button" onClick=${() => setShown(!isShown)}>${isShown ? "Hide" : "Show"}</button>
  </div>`;
}

/**
 * Posts its fields to `path`, and keeps the token of the answer. Password managers need the hidden user name.
 * @param {{path: string, button: string, onDone?: () => void, children: unknown}} props
 */
function PasswordForm({ path, button, onDone, children }) {
  const { isBusy, error, run } = useAction();
  /** @param {Event & {target: HTMLFormElement}} event */
  function submit(event) {
    event.preventDefault();
    const form = event.target;
    run(async () => {
      setToken((await ask(path, Object.fromEntries(new FormData(form)))).token);
      form.reset();
      onDone?.();
    });
  }
  return html`<form class="stack" onSubmit=${submit}>
    <input hidden autocomplete="username" value="hypernode" />
    ${children}
    <${Problem} error=${error} />
    <div class="fields"><button class="primary" aria-disabled=${isBusy}>${button}</button></div>
  </form>`;
}

/** @param {Overview} overview @returns {Login | null} */
function useLogin(overview) {
  return useAnswer("login", every(overview, 5)).answer;
}

/** @param {{seconds: number}} props */
function Claim({ seconds }) {
  return html`<${PasswordForm} path="claim" button="Set the password">
    <p class="soft">For the next ${duration(seconds * 1000)}, the first visitor from your home network may choose this board's password.</p>
    <${PasswordField} name="password" label="New password" isNew />
  <//>`;
}

function HowToClaim() {
  return html`<p class="soft">
      Switch the board off, and put its card into a computer. In the file <code>rpi-preseed.toml</code> on it, write the lines
      ${" "}<code>[hypernode]</code> and <code>reset_password = true</code>. Start the board, and choose a password here within an hour.
    </p>
    <p class="soft">
      In a terminal, <code>sudo hypernode page --reset-password</code> does the same, and <code>hypernode page</code> prints a link that logs you in.
    </p>`;
}

/**
 * Stands in the place of what only the owner may see.
 * @param {{overview: Overview}} props
 */
export function LogIn({ overview }) {
  const login = useLogin(overview);
  if (!login) return null;
  if (login.claim_seconds_left !== null) {
    return html`<${Card} id="login" title="Choose a password"><${Claim} seconds=${login.claim_seconds_left} /><//>`;
  }
  return html`<${Card} id="login" title="Log in">
    ${login.has_password
      ? html`<${PasswordForm} path="login" button="Log in"><${PasswordField} name="password" label="Password of this board" /><//>
          <details class="small"><summary class="opens">Forgot the password?</summary><${HowToClaim} /></details>`
      : html`<p>This board has no password yet.</p><${HowToClaim} />`}
  <//>`;
}

/** @param {{overview: Overview}} props */
export function Password({ overview }) {
  const login = useLogin(overview);
  const [isChanged, setChanged] = useState(false);
  function content() {
    if (!login) return null;
    if (login.claim_seconds_left !== null) return html`<${Claim} seconds=${login.claim_seconds_left} />`;
    if (!login.has_password) return html`<p>This board has no password yet.</p><${HowToClaim} />`;
    if (overview.access !== "write") return html`<p class="soft">This login can only look.</p>`;
    return html`<${PasswordForm} path="v1/password" button="Change the password" onDone=${() => setChanged(true)}>
      <p class="soft">A new password logs out all other browsers that have used the old one. Login links and tokens of programs stay valid.</p>
      <${PasswordField} name="old_password" label="Present password" />
      <${PasswordField} name="password" label="New password" isNew />
    <//>`;
  }
  return html`<${Card} id="password" title="Password">
    ${content()}
    ${isChanged && html`<p class="note good" role="status">The password is changed.</p>`}
  <//>`;
}
