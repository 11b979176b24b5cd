// Asks which wallet the holder has, and shows the steps that the node writes for it.

import { Field, download, typed, useRemembered } from "./tools.js";
import { Copyable, Fold, caption, caution, html, sentence, useState } from "./ui.js";

/** @import { Blank, Masternode, Recipe } from "./types.js" */

/** @param {{id?: string, label: string, rows: number, text: string}} props */
export const WalletField = ({ id, label, rows, text }) => html`<div class="wallet-field" id=${id}>
  ${caption(label)}<${Copyable} key=${text} ...${{ label, rows, text }} />
</div>`;

/** @param {{steps: Recipe["steps"], masternode: Masternode}} props */
export function Steps({ steps, masternode: { given, registration } }) {
  const [values, setValues] = useState(/** @type {Record<string, string>} */ ({}));
  const rewards = [given.reward, registration.entry?.reward].map((reward) => reward?.toLowerCase());

  /** @param {Blank} blank */
  function findFault({ name, pattern }) {
    const value = values[name];
    if (!value) return null;
    // The reward address may be an exchange's, which would keep the collateral.
    if (rewards.includes(value.toLowerCase())) return "That is your address for rewards. Take a new one.";
    return new RegExp(`^${pattern}$`).test(value) ? null : "That does not fit. Copy it again, in full.";
  }
  const all = steps.flatMap((step) => step.blanks);
  const filled = all.filter((blank) => values[blank.name] && !findFault(blank));

  const rows = steps.map(({ text, links, line, blanks }) => {
    const fields = blanks.map((blank) => {
      const { name, label } = blank;
      // A wallet may copy an address as a link, or in quotes.
      const onInput = typed((value) => setValues({ ...values, [name]: value.replace(/\w+:|\?.*|[\s"']/g, "") }));
      return html`<${Field} ...${{ name, label, onInput }} />${caution(findFault(blank))}`;
    });
    const copy = filled.reduce((copy, { name }) => copy.replaceAll(name, values[name]), line?.text ?? "");
    const open = all.find(({ name }) => copy.includes(name));
    return html`<li><div class="stack">
      <p>${sentence(text)}</p>
      ${links.map((href) => html`<a href=${href} target="_blank" rel="noreferrer">${href}</a>`)}
      ${line && html`<${WalletField} ...${line} rows=${3} text=${copy} />`}
      ${caution(open && `Fill in ${open.name} above`)}
      ${fields}
    </div></li>`;
  });
  return html`<ol id="recipe">${rows}</ol>`;
}

/** @param {{recipes: Recipe[], masternode: Masternode}} props */
export function Recipes({ recipes, masternode }) {
  const { tool_steps = [], network_file, causes = [] } = masternode.wallet ?? {};
  const [chosen, choose] = useRemembered("wallet");
  const question = html`<label>Which wallet do you have? Open this page beside it.<select name="wallet" value=${chosen} onChange=${typed(choose)}>
    <option value="">Choose</option>
    ${recipes.map(({ wallet, title }) => html`<option value=${wallet}>${title}</option>`)}
  </select></label>`;
  const recipe = recipes.length > 1 ? recipes.find(({ wallet }) => wallet === chosen) : recipes[0];
  if (!recipe) return question;

  const name = recipe.network_file_name;
  const steps = [...(recipe.needs_tool ? tool_steps : []), ...recipe.steps];
  const help = html`<${Fold} id="causes" title="Sent it, and it does not count?">
    <div class="stack">${causes.map((cause) => html`<p>${sentence(cause)}</p>`)}</div>
  <//>`;
  return html`
    ${recipes.length > 1 && question}
    ${name && html`<button id="network-file" onClick=${() => download(name, network_file ?? "")}>Download ${name}</button>`}
    <${Steps} key=${chosen} ...${{ steps, masternode }} />
    ${recipe.registers && help}
  `;
}
