// Whose updates this board installs, or why it gets none.

import { Fold, html } from "./ui.js";

/** @type {Record<string, unknown>} */
const NO_UPDATES = {
  offered: html`This board gets no updates yet. To get them, run <code>sudo hypernode update enable</code> on it.`,
  unnamed:
    "This board gets no updates of hypernode, because whoever made this download has named nobody who signs them.",
  no_package: "Only a card or the Debian package updates itself. Update this node in the way that you installed it.",
};

/** @param {Partial<import("./types.js").Updates["publishers"]>} props */
export function Publishers({ state, signers = [] }) {
  if (state !== "trusted") return state && html`<p>${NO_UPDATES[state]}</p>`;
  if (signers.length === 0) return null;
  const names = signers.map(({ name, key }) => name ?? `key ${key.slice(0, 12)}…`).join(", ");
  const due = signers.length > 1 && `${Math.floor(signers.length / 2) + 1} of these publishers: `;
  return html`<p>This board accepts updates that are signed by ${due}<b>${names}</b>.</p>
    <${Fold} class="small" title="Public keys">
      ${signers.map(({ key }) => html`<p><code>${key}</code></p>`)}
    <//>`;
}
