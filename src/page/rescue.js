// The page of a node that cannot start.

import { ask } from "./api.js";
import { Connection, follow } from "./before-node.js";
import { FileButton } from "./setup-form.js";
import { Field, download, useControls } from "./tools.js";
import { Card, Fold, Header, Main, Problem, caution, hint, html, renderPage, softText, useState } from "./ui.js";

/** @import { Refusal } from "./setup-form.js" */
/** @typedef {{way: string, title: string, text: string}} Offer */

/** What the board has last said. `trouble` is null until the visitor has logged in. */
const board = {
  trouble: /** @type {{text: string, details: string, ways: Offer[]} | null} */ (null),
  login: null,
  error: null,
};

/** @param {Offer} props */
function Way({ way, title, text }) {
  const [chosen, choose] = useState(/** @type {{file?: string, unread?: Refusal}} */ ({}));
  const { Form, Button, error } = useControls();
  const { file, unread } = chosen;
  const isBackup = way === "backup";
  const isLastResort = way === "new_network" || way === "sign_alone";
  /** @param {string} file @param {Refusal} [unread] */
  const onRead = (file, unread) => choose({ file, unread });
  /** @param {object} values */
  async function send(values) {
    const answer = await ask("rescue", { way, file, ...values });
    if (answer.file) download("key-and-settings.hnbackup", answer.file);
  }
  return html`<${Card} id=${way} title=${title}>
    <${Form} action=${send}>
      ${isLastResort ? caution(text) : softText(text)}
      ${isBackup && html`<${FileButton} kind="backup" onRead=${onRead}>Choose your backup file<//>`}
      ${(file || isLastResort || way === "download") && html`<${Field} name="password" type="password" label="Password of this ${file ? "backup" : "board"}" />`}
      <${Problem} error=${unread ?? error} />
      ${(file || !isBackup) && html`<${Button}>${title}<//>`}
    <//>
  <//>`;
}

/** @param {typeof board} props */
function RescuePage({ trouble, login, error }) {
  return html`<${Header} title="This board cannot start" />
    <${Main} view=${trouble ? "trouble" : "login"}>
      <${Connection} login=${login} error=${error} />
      ${
        trouble &&
        html`<${Card} id="trouble" title="What happened">
          <p role="status">${trouble.text}</p>
          ${hint("A repair keeps the damaged files. The card or disk may be wearing out, so make a backup afterwards.")}
          <${Fold} class="small" title="Details">${softText(trouble.details)}<//>
        <//>`
      }
      ${trouble?.ways.map((offer) => html`<${Way} key=${offer.way} ...${offer} />`)}
    <//>`;
}

async function update() {
  const { trouble } = await ask("rescue");
  Object.assign(board, { trouble, login: trouble ? null : await ask("login") });
}

follow(board, update, () => renderPage(html`<${RescuePage} ...${board} />`));
