// Preact with htm, and the small components that all cards share. Preact sets every value as text, never as HTML.

import { html, useRef, useState } from "./vendor/standalone.module.js";

export { html, render, useEffect, useLayoutEffect, useRef, useState } from "./vendor/standalone.module.js";

/**
 * A section of the page. `aside` stands to the right of its title.
 * @param {{id: string, title: string, aside?: unknown, children: unknown}} props
 */
export function Card({ id, title, aside, children }) {
  return html`<section class="card" id=${id} aria-labelledby="${id}-title">
    <header><h2 id="${id}-title">${title}</h2>${aside}</header>
    ${children}
  </section>`;
}

/**
 * What went wrong with a request, and what to do about it.
 * @param {{error: import("./api.js").Failure | null}} props
 */
export function Problem({ error }) {
  if (!error) return null;
  return html`<p class="note bad" role="alert">${sentence(error.message)} ${sentence(error.action)}</p>`;
}

/**
 * The node's messages begin in lower case and have no full stop. Names such as node-1 keep their case, and what
 * stands in backticks is code.
 * @param {string} text
 */
export function sentence(text) {
  const capital = text.replace(/^[a-z](?=[a-z]*[ ,:])/, (letter) => letter.toUpperCase());
  const parts = capital.replace(/[^.!?]$/, "$&.").split("`");
  return parts.map((part, index) => (index % 2 ? html`<code>${part}</code>` : part));
}

/**
 * Stands in the place of what only a token shows.
 * @param {{what: string}} props
 */
export function LogIn({ what }) {
  return html`<${Card} id="login" title="Log in to see ${what}">
    <p class="soft">
      Run <code>hypernode page</code> on the machine of this node. Then open the link that it prints, or scan its QR code.
    </p>
  <//>`;
}

/**
 * A text with a button that copies it.
 * @param {{label: string, rows: number, text: string}} props
 */
export function Copyable({ label, rows, text }) {
  const field = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const [copied, setCopied] = useState("");
  function copy() {
    field.current?.select();
    // `navigator.clipboard` exists only with TLS.
    setCopied(document.execCommand("copy") ? "Copied." : "It is selected: copy it yourself.");
  }
  return html`
    <textarea class="line" readonly rows=${rows} aria-label=${label} ref=${field} value=${text} />
    <div class="fields"><button onClick=${copy}>Copy</button><span class="soft small" role="status">${copied}</span></div>
  `;
}
