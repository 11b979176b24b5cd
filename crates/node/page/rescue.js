// The page of a node that cannot start.

import { ask } from "./api.js";
import { Connection, follow } from "./before-node.js";
import { BackupSummary } from "./setup-restore.js";
import { Field, FileButton, download, useControls } from "./tools.js";
import { Card, Fold, Header, Main, Problem, caution, hint, html, renderPage, softText, useState } from "./ui.js";

/** @import { Refusal } from "./setup-form.js" */
/** @typedef {{way: string, title: string, text: string}} Offer */

/** What the board has last said. `trouble` is null until the visitor has logged in. */
const board = {
  trouble: /** @type {{damage: string, text: string, details: string, ways: Offer[]} | null} */ (null),
  login: null,
  error: null,
};

/** The ways that cannot be undone. */
const LAST_RESORTS = ["sign_again", "sign_alone", "new_network", "new_key"];

const BoardPassword = () => html`<${Field} name="password" type="password" label="Password of this board" />`;

/** @param {Offer} props */
function Way({ way, title, text }) {
  const { Form, Button, problem } = useControls();
  /** @param {object} values */
  async function send(values) {
    const answer = await ask("rescue", { way, ...values });
    if (answer.file) download("key-and-settings.hnbackup", answer.file);
  }
  return html`<${Form} action=${send}>
    ${softText(text)}${way === "download" && html`<${BoardPassword} />`}${problem}
    <${Button}>${title}<//>
  <//>`;
}

/** Its first button turns into Cancel, so that a double tap confirms nothing. @param {Offer} props */
function LastResort({ way, title, text }) {
  const [isOpen, setOpen] = useState(false);
  const { Form, Button, problem } = useControls();
  const form = html`<${Form} action=${(/** @type {object} */ values) => ask("rescue", { way, ...values })}>
    <${BoardPassword} />${problem}
    <${Button} class="danger">${way === "sign_again" ? "No other board has this key" : "Yes, do that"}<//>
  <//>`;
  return html`<div class="stack">
    ${caution(text)}
    <button class="asks" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>${isOpen ? "Cancel" : title}</button>
    ${isOpen && form}
  </div>`;
}

/** Opens one backup file, says whose it is, and then repairs from it. @param {{file: string, title: string}} props */
function BackupForm({ file, title }) {
  const [opened, setOpened] = useState(/** @type {{summary: object, password: string} | null} */ (null));
  const { Form, Button, problem } = useControls();
  /** @param {{password: string}} values */
  async function send({ password }) {
    if (opened) await ask("rescue", { way: "backup", file, password: opened.password });
    else setOpened({ password, summary: await ask("rescue", { way: "backup", file, password, preview: true }) });
  }
  return html`<${Form} action=${send}>
    ${opened ? html`<${BackupSummary} ...${opened.summary} />` : html`<${Field} name="password" type="password" required label="Password of this backup" />`}
    ${problem}
    <${Button}>${opened ? title : "Open the backup"}<//>
  <//>`;
}

/** Each choice of a file gets a new form, so that nothing that was said of an earlier one stays. @param {Offer} props */
function FromBackup({ title, text }) {
  const [{ number, file, unread }, choose] = useState(
    /** @type {{number: number, file?: string, unread?: Refusal}} */ ({ number: 0 }),
  );
  /** @param {string} file @param {Refusal} [unread] */
  const onRead = (file, unread) => choose((last) => ({ number: last.number + 1, file, unread }));
  return html`<div class="stack">
    ${softText(text)}
    <${FileButton} kind="backup" onRead=${onRead}>${file ? "Choose another file" : "Choose your backup file"}<//>
    <${Problem} error=${unread ?? null} />
    ${file && html`<${BackupForm} key=${number} ...${{ file, title }} />`}
  </div>`;
}

/** @param {Offer} offer */
function wayCard(offer) {
  const body = offer.way === "backup" ? FromBackup : LAST_RESORTS.includes(offer.way) ? LastResort : Way;
  return html`<${Card} key=${offer.way} id=${offer.way} title=${offer.title}><${body} ...${offer} /><//>`;
}

/** @param {typeof board} props */
function RescuePage({ trouble, login, error }) {
  const hasTwin = trouble?.damage === "twin";
  const card = html`<${Card} id="trouble" title="What happened">
    <p role="status">${trouble?.text}</p>
    ${!hasTwin && hint("A repair keeps the damaged files. The card or disk may be wearing out, so make a backup afterwards.")}
    <${Fold} class="small" title="Details">${softText(trouble?.details)}<//>
  <//>`;
  return html`<${Header} title=${hasTwin ? "Two boards have one key" : "This board cannot start"} />
    <${Main} view=${trouble ? "trouble" : "login"}>
      <${Connection} ...${{ login, error }} />
      ${trouble && card}
      ${trouble?.ways.map(wayCard)}
    <//>`;
}

async function update() {
  const { trouble } = await ask("rescue");
  Object.assign(board, { trouble, login: trouble ? null : await ask("login") });
}

follow(board, update, () => renderPage(html`<${RescuePage} ...${board} />`));
