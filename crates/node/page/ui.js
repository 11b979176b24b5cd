// Preact with htm, and the small components that all cards share. Preact sets every value as text, never as HTML.

import { html, render, useLayoutEffect, useRef, useState } from "./vendor/standalone.module.js";

export * from "./vendor/standalone.module.js";

/** Draws the whole page, or updates it. @param {object} tree */
export function renderPage(tree) {
  render(tree, /** @type {HTMLElement} */ (document.getElementById("page")));
}

/** @param {{title: unknown, children?: unknown}} props */
export const Header = ({ title, children }) => html`<header class="top">
  <h1><img src=${new URL("icon.svg", import.meta.url)} alt="" width="28" height="28" />${title}</h1>
  ${children}
</header>`;

/**
 * The main part of a page. It takes the focus when `view` changes, since the link or form that had it is gone.
 * @param {{view: string, isNarrow?: boolean, children: unknown}} props
 */
export function Main({ view, isNarrow, children }) {
  const main = useRef();
  const shown = useRef(view);
  useLayoutEffect(() => {
    if (shown.current === view) return;
    shown.current = view;
    main.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [view]);
  return html`<main class=${isNarrow ? "narrow" : ""} tabindex="-1" ref=${main}>${children}</main>`;
}

/**
 * A section of the page. `aside` stands to the right of its title, in small print if it is a text.
 * @param {{id: string, title: string, aside?: unknown, children: unknown}} props
 */
export function Card({ id, title, aside, children }) {
  return html`<section class="card" id=${id} aria-labelledby="${id}-title">
    <header><h2 id="${id}-title">${title}</h2>${typeof aside === "string" ? caption(aside) : aside}</header>
    ${children}
  </section>`;
}

/** @param {{path: string}} props a line drawing on a grid of 24 by 24 */
export function Icon({ path }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${path} /></svg>`;
}

/** A part that opens when its title is pressed. @param {{title: string, children: unknown}} props */
export function Fold({ title, children, ...attributes }) {
  return html`<details ...${attributes}><summary class="opens">${title}</summary>${children}</details>`;
}

/** A grey paragraph. @param {unknown} text */
export const softText = (text) => html`<p class="soft">${text}</p>`;

/** A paragraph of small print. @param {unknown} text */
export const hint = (text) => html`<p class="soft small">${text}</p>`;

/** Small print within a line. @param {unknown} text */
export const caption = (text) => html`<span class="soft small">${text}</span>`;

/** The line below a chart. @param {unknown} left @param {unknown} right */
export const legend = (left, right) => html`<p class="spread soft small"><span>${left}</span><span>${right}</span></p>`;

/** A warning, if there is one. @param {string | false | null} [text] */
export const caution = (text) => text && html`<p class="note warn">${sentence(text)}</p>`;

/** The commands whose answer the first screen has. */
const LOOKS = /`hypernode (status|members|peers|check)`/;

/**
 * What went wrong with a request, and what to do about it. Advice to look with a command becomes a link.
 * @param {{error: {message?: string, action?: string} | null}} props
 */
export function Problem({ error }) {
  if (!error) return null;
  // An error that arises in the browser has no advice.
  const advice = error.action ?? "";
  const rest = advice.split(/; |, or /).filter((part) => !part.includes("`"));
  const action = LOOKS.test(advice)
    ? [sentence(rest.join("; ")), " ", html`<a href="#/home">See how the network is.</a>`]
    : sentence(advice);
  return html`<p class="note bad" role="alert">${sentence(error.message ?? "that did not work")} ${action}</p>`;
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

/** @param {{label: string, rows: number, text: string}} props */
export function Copyable({ label, rows, text }) {
  const field = useRef(/** @type {HTMLTextAreaElement | null} */ (null));
  const [copied, setCopied] = useState("");
  function copy() {
    // Safari copies only from a field that has the focus, and `select` does not give it.
    field.current?.focus({ preventScroll: true });
    field.current?.select();
    // `navigator.clipboard` exists only with TLS.
    setCopied(document.execCommand("copy") ? "Copied." : "It is selected: copy it yourself.");
  }
  return html`
    <textarea class="line" readonly rows=${rows} aria-label=${label} ref=${field} value=${text} />
    <div class="fields"><button aria-label="Copy: ${label}" onClick=${copy}>Copy</button><span class="soft small" role="status">${copied}</span></div>
  `;
}
