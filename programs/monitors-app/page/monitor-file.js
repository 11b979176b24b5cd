// This member's monitors as one file: to download, to edit in place, or to replace by another.

import { ask } from "./api.js";
import { useAnswer } from "./live.js";
import { Outcome, download, typed, useControls } from "./tools.js";
import { Card, Problem, html, useRef, useState } from "./ui.js";

/** @typedef {{name: string, outcome: string, note: string | null}} Imported */

const PATH = "v1/monitor-file";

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
  const { Form, Button, error } = useControls();
  const chooser = useRef();
  const text = edited ?? present.answer?.text ?? "";
  const wrongLine = text.split("\n")[Number(error?.message.match(/^line (\d+)/)?.[1]) - 1];
  /** @param {Record<string, any>} values */
  const save = async ({ secrets }) => download("monitors.toml", (await ask(`${PATH}?secrets=${secrets ? 1 : 0}`)).text);
  /** @param {Record<string, any>} values */
  async function send({ remove_others }) {
    setImported([]);
    setImported((await ask(PATH, { text, remove_others: !!remove_others })).monitors);
  }
  /** @param {{target: HTMLInputElement}} event */
  function read({ target }) {
    // Unlike File.text, a FileReader knows the UTF-16 that Windows writes.
    const reader = new FileReader();
    reader.onload = () => setEdited(`${reader.result}`);
    if (target.files?.[0]) reader.readAsText(target.files[0]);
    target.value = "";
  }
  return html`<a class="back" href="#/monitors">← All monitors</a>
    <${Card} id="monitor-form" title="Your monitors as a file">
      <${Form} action=${save}>
        <label class="choice"><input type="checkbox" name="secrets" />Include the secret URLs of jobs</label>
        <div class="fields"><button name="export">Export</button></div>
      <//>
      <${Form} action=${send}>
        <label>Edit them here, or choose a file
          <textarea name="text" rows="14" autocapitalize="none" spellcheck=${false} value=${text} onInput=${typed(setEdited)} /></label>
        <label class="choice"><input type="checkbox" name="remove_others" />Remove my monitors that the file lacks</label>
        <${Problem} error=${error ?? present.error} />
        ${wrongLine && html`<code class="content">${wrongLine}</code>`}
        <${Result} monitors=${imported} />
        <div class="fields">
          <${Button} class="primary">Import<//>
          <button type="button" onClick=${() => chooser.current?.click()}>Choose a file</button>
          <input type="file" hidden ref=${chooser} onChange=${read} />
        </div>
      <//>
    <//>`;
}
