// The key-value store: its keys, writing and deleting one, and how each key space of this node is.

import { ask } from "./api.js";
import { count, number, shorten } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { Confirm, Outcome, typed, useControls } from "./tools.js";
import { Card, Problem, caption, caution, hint, html, softText, useState } from "./ui.js";

/** @import { Key, Space } from "./types.js" */

const SHOWN = 50;
/** Characters of a value that are shown. */
const VALUE_SHOWN = 500;
const PHASES = { starting: "is starting", running: "runs", stopped: "has stopped" };

/** @param {Key} key */
function nameOf({ key, key_base64 }) {
  return key ?? `base64: ${key_base64}`;
}

/** @param {Key} key */
function valueOf({ value, value_base64 }) {
  const text = value ?? `base64: ${value_base64}`;
  return text.length > VALUE_SHOWN ? `${text.slice(0, VALUE_SHOWN)}…` : text;
}

function Put() {
  const { Form, Button, problem, result } = useControls();
  const put = (/** @type {object} */ entry) => ask("v1/kv/put", entry);
  return html`<${Form} class="" action=${put}>
    <div class="fields">
      <input name="key" required aria-label="Key" placeholder="Key" autocapitalize="none" />
      <input name="value" aria-label="Value" placeholder="Value" autocapitalize="none" />
      <${Button} class="primary">Put<//>
    </div>
    <p class="soft small" role="status">
      ${result ? `Written in revision ${number(result.revision)}.` : "Every member can read and change every key."}
    </p>
    ${problem}
  <//>`;
}

function Keys() {
  const { canWrite, height, seal } = useOverview();
  const [prefix, setPrefix] = useState("");
  const { isBusy, result: deleted, error: refusal, run } = useControls();
  const query = new URLSearchParams({ prefix, limit: `${SHOWN}`, stale: "1" });
  const { answer, error } = usePolled(`v1/kv?${query}`, 3, height, seal?.index, isBusy);
  // With `if_revision`, a value that somebody has written meanwhile is not deleted unseen.
  const remove = (/** @type {Key} */ it) =>
    run(async () => {
      await ask("v1/kv/delete", { key: it.key, key_base64: it.key_base64, if_revision: it.revision });
      return nameOf(it);
    });
  const row = (/** @type {Key} */ key) => html`<li class="item" key="${nameOf(key)} ${key.revision}">
    <div>
      <p class="content small" dir="auto"><b>${nameOf(key)}</b> <span class="soft">revision\u00a0${number(key.revision)}</span></p>
      <p class="content" dir="auto">${valueOf(key)}</p>
    </div>
    ${
      canWrite &&
      html`<${Confirm} text="Delete" label="Delete ${nameOf(key)}" yes="Delete it" onYes=${() => remove(key)}><p>Delete this key for all members?</p><//>`
    }
  </li>`;
  const keys = answer?.keys ?? [];
  const aside = answer && `${count(answer.count, "key")}, revision ${number(answer.revision)}`;
  return html`<${Card} id="keys" title="Keys" aside=${aside}>
    ${canWrite && html`<${Put} />`}
    <div class="fields">
      <input name="prefix" type="search" aria-label="Show the keys that begin with" placeholder="Show the keys that begin with…"
        autocapitalize="none" value=${prefix} onInput=${typed(setPrefix)} />
    </div>
    <${Outcome} text=${isBusy ? "Deleting…" : deleted && `Deleted ${shorten(deleted, 60)}.`} />
    <${Problem} error=${refusal ?? error} />
    ${answer?.count === 0 && softText(prefix ? "No key begins with this." : "There are no keys.")}
    <ul class="rows">${keys.map(row)}</ul>
    ${answer?.count > keys.length && hint("These are the first. Type more of a key to see others.")}
  <//>`;
}

/** @param {Space} space */
function compared({ root }) {
  if (!root) return "Not compared with other members since its start.";
  const others = root.differ.length > 0 ? ` Another at ${root.differ.join(", ")}.` : "";
  return `Root ${root.hash.slice(0, 8)} at block ${number(root.height)}: the same at ${root.agree.join(", ") || "no member"}.${others}`;
}

function Spaces() {
  const { answer, problem } = usePolled("v1/spaces", 3);
  const row = (/** @type {Space} */ space) => html`<li key=${space.topic}>
    <p class="spread"><b>${space.topic} ${PHASES[space.phase]}</b>${caption(`block ${number(space.height)}`)}</p>
    ${caution(space.reason)}
    ${hint(compared(space))}
  </li>`;
  return html`<${Card} id="spaces" title="Key spaces">
    ${problem}
    ${answer?.spaces.length === 0 && softText("None runs on this node.")}
    <ul class="rows">${answer?.spaces.map(row)}</ul>
  <//>`;
}

const Store = () => html`<div class="columns">
  <div><${Keys} /></div>
  <div><${Spaces} /></div>
</div>`;

/** @type {import("./screens.js").Screen} */
export default { id: "keys", title: "Keys", View: Store };
