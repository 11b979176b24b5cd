// Asks which wallet the holder has, and shows its steps. The node writes them (api_types/wallet/).

import { remember, remembered } from "./api.js";
import { Field, download, typed } from "./tools.js";
import { Copyable, Fold, caption, caution, html, sentence, useState } from "./ui.js";

/** @import { Masternode, Recipe } from "./types.js" */

/** @param {{id?: string, label: string, rows: number, text: string}} props */
export const WalletField = ({ id, label, rows, text }) => html`<div class="wallet-field" id=${id}>
  ${caption(label)}<${Copyable} key=${text} ...${{ label, rows, text }} />
</div>`;

/** @param {{steps: Recipe["steps"], masternode: Masternode}} props */
function Steps({ steps, masternode: { given, registration } }) {
  const [values, setValues] = useState(/** @type {Record<string, string>} */ ({}));
  const rewards = [given.reward, registration.entry?.reward].map((reward) => reward?.toLowerCase());

  /** @param {string} value */
  function findFault(value = "") {
    // The reward address may be an exchange's, which would keep the collateral.
    if (rewards.includes(value.toLowerCase())) return "That is your address for rewards. Take a new one.";
    return /^[a-z\d]*$/i.test(value) ? null : "Paste only its letters and digits.";
  }
  const usable = Object.entries(values).filter(([, value]) => value && !findFault(value));
  const fill = (/** @type {string} */ text) => usable.reduce((all, [name, value]) => all.replaceAll(name, value), text);

  const rows = steps.map(({ text, links, line, blanks }) => {
    const fields = blanks.map(({ name, label }) => {
      const onInput = typed((value) => setValues({ ...values, [name]: value.trim() }));
      return html`<${Field} ...${{ name, label, onInput }} />${caution(findFault(values[name]))}`;
    });
    return html`<li><div class="stack">
      <p>${sentence(text)}</p>
      ${links.map((href) => html`<a href=${href} target="_blank" rel="noreferrer">${href}</a>`)}
      ${line && html`<${WalletField} ...${line} rows=${3} text=${fill(line.text)} />`}
      ${fields}
    </div></li>`;
  });
  return html`<ol id="recipe">${rows}</ol>`;
}

/** @param {{recipes: Recipe[], masternode: Masternode, isLeaving?: boolean}} props */
export function Recipes({ recipes, masternode, isLeaving }) {
  const { coin, tool_steps = [], network_file, causes = [] } = masternode.wallet ?? {};
  const [chosen, setChosen] = useState(remembered("wallet") ?? "");
  const onChange = typed((wallet) => {
    remember("wallet", wallet);
    setChosen(wallet);
  });
  const question = html`<label>Which wallet do you have?<select name="wallet" value=${chosen} onChange=${onChange}>
    <option value="">Choose one</option>
    ${recipes.map(({ wallet, title }) => html`<option value=${wallet}>${title}</option>`)}
  </select></label>`;
  const recipe = recipes.length > 1 ? recipes.find(({ wallet }) => wallet === chosen) : recipes[0];
  if (!recipe) return question;

  const file = (recipe.needs_tool || !coin) && network_file;
  const name = /[\w.-]+\.toml/.exec(recipe.steps.at(-1)?.line?.text ?? "")?.[0] ?? "coin.toml";
  const steps = [...(recipe.needs_tool ? tool_steps : []), ...recipe.steps];
  const help = html`<${Fold} id="causes" title="Sent it, and it does not count?">
    <div class="stack">${causes.map((cause) => html`<p>${sentence(cause)}</p>`)}</div>
  <//>`;
  return html`
    ${recipes.length > 1 && question}
    ${file && html`<button id="network-file" onClick=${() => download(name, file)}>Download ${name}</button>`}
    <${Steps} key=${chosen} ...${{ steps, masternode }} />
    ${coin && !isLeaving && help}
  `;
}
