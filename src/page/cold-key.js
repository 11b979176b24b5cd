// Making a cold key. Only the first one counts, so it is announced only after its file is saved.

import { ask } from "./api.js";
import { every, useAction, useAnswer } from "./live.js";
import { Field, IfWriting, Outcome, download, submitting } from "./tools.js";
import { Card, Problem, html, sentence, useState } from "./ui.js";

/** @import { Overview } from "./types.js" */
/** @typedef {{file: string, file_name: string, record: object, public_key: string, warning: string | null}} Made */

/** @param {{overview: Overview}} props */
export function ColdKey({ overview }) {
  const [made, setMade] = useState(/** @type {Made | null} */ (null));
  const [stage, setStage] = useState("");
  const { isBusy, error, run } = useAction();
  const { answer, error: unread } = useAnswer("v1/members", every(overview, 2));
  const own = answer?.members.find((/** @type {{address: string}} */ it) => it.address === answer.own);
  const key = own?.cold_key?.public_key;
  const [tone, text] =
    key && made && key !== made.public_key
      ? [
          "bad",
          "Another cold key came first, so this file is useless. If you did not make that one, tell the other members.",
        ]
      : key
        ? ["good", html`You have a cold key. It begins with <code>${key.slice(0, 8)}</code>.`]
        : answer && !own
          ? ["idle", "Only a member can make one."]
          : ["idle", stage === "sent" && "Waiting for the members to seal your key…"];
  /** @param {Made} it */
  function steps({ file, file_name, record, public_key, warning }) {
    const use = () => ask("v1/records", record, { "Idempotency-Key": public_key }).then(() => setStage("sent"));
    return html`
      ${warning && html`<p class="note warn">${sentence(warning)}</p>`}
      <button id="save-key" class=${stage ? "" : "primary"} onClick=${() => (download(file_name, file), setStage(stage || "saved"))}>Download the key</button>
      ${
        stage === "saved" &&
        html`<p>Check that <b>${file_name}</b> is among your downloads. You cannot get it again later.</p>
          <button id="use-key" class="primary" aria-disabled=${isBusy} onClick=${() => run(use)}>I have the file: use this key</button>`
      }
    `;
  }
  return html`<${Card} id="cold-key" title="Cold key">
    <p>If this board dies or is stolen, a cold key gives your place to a new board. Make it early: only the first one counts.</p>
    <p class="soft">
      It is a small file, and whoever has it can take your place. Keep it in a password manager or on a stick, with a copy elsewhere, and never on the board.
    </p>
    ${
      own &&
      !key &&
      html`<${IfWriting} overview=${overview}>
        ${
          made
            ? steps(made)
            : html`<form class="stack" onSubmit=${submitting(run, async (values) => setMade(await ask("v1/cold-key", values)))}>
                <input hidden autocomplete="username" value="hypernode" />
                <${Field} type="password" name="password" autocomplete="current-password" required label="The password of this page" />
                <button class="primary" aria-disabled=${isBusy}>Make a cold key</button>
              </form>`
        }
      <//>`
    }
    <${Outcome} tone=${tone} text=${text} />
    <${Problem} error=${error ?? unread} />
  <//>`;
}
