// This member's monitors as one file: to download, to edit in place, or to replace by another.

import { ask } from "./api.js";
import { useAnswer } from "./live.js";
import { FileButton, Outcome, download, typed, useControls } from "./tools.js";
import { Card, Problem, html, useState } from "./ui.js";

/** @typedef {{name: string, outcome: string, note: string | null}} Imported */

const PATH = "v1/monitor-file";

/** @param {Imported[]} monitors */
function listRemoved(monitors) {
  return monitors.filter((monitor) => monitor.outcome === "removed").map((monitor) => monitor.name);
}

/** @param {{monitors: Imported[]}} props */
function Result({ monitors }) {
  const outcomes = monitors.map((it) => it.outcome);
  const counts = [...new Set(outcomes)].map((word) => `${outcomes.filter((it) => it === word).length} ${word}`);
  const more = outcomes.includes("postponed") ? " Your quota is used up: press Import again in a few minutes." : "";
  return html`<${Outcome} tone=${more ? "warn" : "good"} text=${counts.length > 0 && `${counts.join(", ")}.${more}`} />
    ${monitors.map(({ name, note }) => note && html`<p class="content small"><b>${name}</b>: ${note}.</p>`)}`;
}

export function MonitorFile() {
  const present = useAnswer(PATH, "");
  const [edited, setEdited] = useState(/** @type {string | null} */ (null));
  const [imported, setImported] = useState(/** @type {Imported[]} */ ([]));
  const [toRemove, setToRemove] = useState(/** @type {string[]} */ ([]));
  const [unread, setUnread] = useState(/** @type {{message: string} | null} */ (null));
  const { Form, Button, error } = useControls();
  const text = edited ?? present.answer?.text ?? "";
  const wrongLine = text.split("\n")[Number(error?.message.match(/^line (\d+)/)?.[1]) - 1];
  /** @param {Record<string, any>} values */
  const save = async ({ secrets }) => download("monitors.toml", (await ask(`${PATH}?secrets=${secrets ? 1 : 0}`)).text);
  /** Removes only monitors whose names the owner has seen. @param {boolean} remove_others @param {string[]} agreed */
  async function send(remove_others, agreed) {
    setImported([]);
    setToRemove([]);
    if (remove_others) {
      const names = listRemoved((await ask(PATH, { text, remove_others, preview: true })).monitors);
      if (names.some((name) => !agreed.includes(name))) return setToRemove(names);
    }
    setImported((await ask(PATH, { text, remove_others })).monitors);
  }
  /** @param {Record<string, any>} values */
  const begin = ({ remove_others }) => send(Boolean(remove_others), []);
  const question = html`<div class="confirm" role="alert">
    <p class="content">This removes for good: <b>${toRemove.join(", ")}</b>. A job's secret URL ends with it.</p>
    <${Button} type="button" class="danger" action=${() => send(true, toRemove)}>Yes, import and remove<//>
  </div>`;
  /** @param {string} file @param {{message: string}} [failure] */
  function onRead(file, failure) {
    setUnread(failure ?? null);
    if (!failure) setEdited(file);
  }
  return html`<a class="back" href="#/monitors">← All monitors</a>
    <${Card} id="monitor-form" title="Your monitors as a file">
      <${Form} action=${save}>
        <label class="choice"><input type="checkbox" name="secrets" />Include the secret URLs of jobs</label>
        <div class="fields"><button name="export">Export</button></div>
      <//>
      <${Form} action=${begin} onInput=${() => setToRemove([])}>
        <label>Edit them here, or choose a file
          <textarea name="text" rows="14" autocapitalize="none" spellcheck=${false} value=${text} onInput=${typed(setEdited)} /></label>
        <label class="choice"><input type="checkbox" name="remove_others" />Remove my monitors that the file lacks</label>
        <${Problem} error=${unread ?? error ?? present.error} />
        ${wrongLine && html`<code class="content">${wrongLine}</code>`}
        <${Result} monitors=${imported} />
        <div class="fields">
          <${Button} class="primary">Import<//>
          <${FileButton} kind="list of monitors" onRead=${onRead}>Choose a file<//>
        </div>
        ${toRemove.length > 0 && question}
      <//>
    <//>`;
}
