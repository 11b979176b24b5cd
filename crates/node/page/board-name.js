// The name by which a holder knows a board, since members of a coin's network have only addresses.

import { ask } from "./api.js";
import { usePolled } from "./live.js";
import { CONFIGURED, Field, IfWriting, Outcome, useControls } from "./tools.js";
import { Card, Problem, hint, html } from "./ui.js";

export function BoardName() {
  const { answer: settings, error, refresh } = usePolled("v1/settings", 20);
  const { Form, Button, problem, result } = useControls();
  async function save(/** @type {object} */ values) {
    const { board_name } = await ask("v1/settings", values);
    refresh();
    return board_name ? `This board is now called ${board_name}.` : "This board now goes by its address.";
  }

  const form = html`<${IfWriting}><${Form} action=${save}>
    <${Field} name="board_name" label="Name" maxlength="32" placeholder="Attic" defaultValue=${settings?.board_name ?? ""} />
    ${problem}<${Outcome} tone="good" text=${result} />
    <${Button} class="primary">Save<//>
  <//><//>`;
  return html`<${Card} id="board-name" title="Name of this board">
    <p>This page and your alerts use it, so that you can tell your boards apart.</p>
    ${settings && (settings.configured.includes("board_name") ? hint(CONFIGURED) : form)}
    <${Problem} error=${error} />
    ${hint("The members that send your alerts learn the name. It is not in the public list.")}
  <//>`;
}
