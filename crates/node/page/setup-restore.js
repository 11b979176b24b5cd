// The form of the setup page that takes a backup file. It opens the file first, and then asks what has happened.

import { ask } from "./api.js";
import { BROWSER_ZONE, count, list, moment } from "./format.js";
import { Field, FileButton, typed, useControls } from "./tools.js";
import { Problem, caption, caution, hint, html, useState } from "./ui.js";

/** @import { Refusal, Sending } from "./setup-form.js" */
/** @typedef {{network: string, is_public: boolean, name: string | null, board_name: string | null, address: string | null, reward: string | null, made_at: number, others: string[], monitors: number, has_cold_key: boolean}} Summary */

/** The file of `hypernode key cold` has no password, and is used as it is. */
const COLD_KEY = /^\W*secret\s*=/m;

/** The ways to restore that fit a backup, each with its title and what it does. @param {Summary} summary */
function waysFor({ is_public, others, has_cold_key }) {
  const isAlone = !is_public && others.length === 0;
  const anew = [
    "new_network",
    isAlone ? "I was still the only member" : "No other member is left",
    "This board starts a new network with your monitors and alerts.",
  ];
  const same = [
    "same_key",
    `${isAlone ? "Others have joined since, and the" : "The"} old board will never run again`,
    "This board takes its place. Erase the old one: the two must never both run.",
  ];
  const cold = [
    "cold_key",
    "The old board was stolen, or may run again",
    "The others shut it out, and let this one in. That works only if they can decide without you: never for the founder of two or three boards, who has to start a new network.",
  ];
  if (is_public) return [same];
  return [isAlone ? anew : same, isAlone ? same : anew, ...(has_cold_key ? [cold] : [])];
}

/** @param {Summary} props */
export function BackupSummary({ board_name, name, address, reward, is_public, network, made_at, monitors, others }) {
  const board = board_name ?? name;
  return html`<div id="backup-summary" class="note good stack">
    <p>
      This is the backup of ${board ? html`<b>${board}</b>` : "a board"} in ${network} (${moment(made_at)}).
      ${(monitors > 0 || !is_public) && ` It has ${count(monitors, "monitor")}.`}
      ${others.length > 0 && ` The network also had ${list(others)}.`}
    </p>
    ${is_public && address && html`<p>Its address is <code>${address}</code></p>`}
    ${reward && html`<p>Its rewards go to <code>${reward}</code></p>`}
  </div>`;
}

/** @param {Summary} summary */
const Ways = (summary) => html`<${BackupSummary} ...${summary} />
  <div class="stack" role="radiogroup" aria-labelledby="ways-title">
    <h3 id="ways-title">Which is true?</h3>
    ${waysFor(summary).map(
      ([way, title, text]) => html`<label class="choice">
        <input type="radio" name="way" value=${way} required /><span><b>${title}</b>${caption(text)}</span>
      </label>`,
    )}
  </div>
  ${summary.is_public && hint("If the old board was stolen, or may run again, do not restore it. Join with this board, and choose Stolen board on its page.")}`;

/**
 * `given` is the text of a backup that the owner has chosen already, or empty.
 * @param {Sending & {given: string}} props
 */
export function RestoreForm({ failure, onSend, previewPath = "setup/restore", given }) {
  const [chosen, setChosen] = useState(
    /** @type {{file: string, unread?: Refusal, isTried?: boolean, summary?: Summary}} */ ({ file: given }),
  );
  const [password, setPassword] = useState("");
  const { Form, Button, isBusy, error } = useControls();
  const { file, unread, isTried, summary } = chosen;
  const isColdKey = COLD_KEY.test(file);
  const isOpen = isColdKey || summary;
  /** @param {Record<string, string>} values */
  async function send({ way, address }) {
    const peer = address?.trim() || undefined;
    setChosen({ ...chosen, isTried: true });
    if (isColdKey) return onSend({ cold_key: file, peer, time_zone: BROWSER_ZONE });
    if (summary) return onSend({ file, password, way, peer });
    const opened = await ask(previewPath, { file, password });
    setChosen((now) => (now.file === file ? { file, summary: opened } : now));
  }
  /** @param {string} file @param {Refusal} [unread] */
  const onRead = (file, unread) => setChosen({ file, unread });
  return html`<${Form} id="restore" action=${send}>
    <${FileButton} kind="backup" onRead=${onRead}>${file ? "Choose another file" : "Choose your backup file"}<//>
    ${file && !isOpen && html`<${Field} id="backup-password" type="password" required value=${password} onInput=${typed(setPassword)} label="The password of the old board's page" />`}
    ${isColdKey && caution("This is a cold key. It shuts your old board out, and gives this one its place. Set up your alerts again afterwards.")}
    ${summary && html`<${Ways} ...${summary} />`}
    ${
      isOpen &&
      html`<details>
        <summary class="opens small">If the others have moved</summary>
        <${Field} name="address" label="The present address of a member" placeholder="ben.example.org:6969" />
      </details>`
    }
    <${Problem} error=${unread ?? (isTried && !isBusy ? (error ?? failure) : null)} />
    ${file && html`<${Button} id="send" class="primary">${isOpen ? "Restore" : "Open the backup"}<//>`}
  <//>`;
}
