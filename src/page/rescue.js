// The page of a node that cannot start. When the node answers again, it loads the node's page.

import { ask, session, takeTokenFromAddress } from "./api.js";
import { LoginCard } from "./login.js";
import { FileButton } from "./setup-form.js";
import { Field, download, useControls } from "./tools.js";
import { Card, Fold, Header, Main, Problem, caution, hint, html, renderPage, softText, useState } from "./ui.js";

/** @import { Failure } from "./api.js" */
/** @import { Refusal } from "./setup-form.js" */
/** @typedef {{way: string, title: string, text: string}} Offer */

const POLL_MS = 1000;
/** How a running node refuses `GET /rescue`, since it has no such route. */
const NODE_REFUSALS = ["not_found", "no_token", "bad_token"];

/** What the board has last said. `trouble` is null until the visitor has logged in. */
const board = {
  trouble: /** @type {{text: string, details: string, ways: Offer[]} | null} */ (null),
  login: /** @type {import("./types.js").Login | null} */ (null),
  error: /** @type {Failure | null} */ (null),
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
  const isSilent = error?.status === 0;
  return html`<${Header} title="This board cannot start" />
    <${Main} view=${trouble ? "trouble" : "login"}>
      ${caution(isSilent && "The board does not answer. If it is starting, this page goes on by itself.")}
      <${Problem} error=${isSilent ? null : error} />
      <${LoginCard} login=${login} />
      ${
        trouble &&
        html`<${Card} id="trouble" title="What happened">
          <p role="status">${trouble.text}</p>
          ${hint("A repair keeps the damaged files. The card may be wearing out, so make a backup afterwards.")}
          <${Fold} class="small" title="Details">${softText(trouble.details)}<//>
        <//>`
      }
      ${trouble?.ways.map((offer) => html`<${Way} key=${offer.way} ...${offer} />`)}
    <//>`;
}

async function refresh() {
  try {
    const { trouble } = await ask("rescue");
    Object.assign(board, { trouble, login: trouble ? null : await ask("login"), error: null });
  } catch (error) {
    board.error = /** @type {Failure} */ (error);
    if (NODE_REFUSALS.includes(board.error.code)) return location.reload();
  }
  renderPage(html`<${RescuePage} ...${board} />`);
}

async function poll() {
  await refresh();
  setTimeout(poll, POLL_MS);
}

takeTokenFromAddress();
session.onChange = refresh;
poll();
