// A QR code, whose squares the node computes.

import { ask } from "./api.js";
import { Problem, html, useEffect, useState } from "./ui.js";

/** @param {{text: string, label: string}} props */
export function QrCode({ text, label }) {
  const [code, setCode] = useState({ text, rows: /** @type {string[]} */ ([]), error: null });
  function load() {
    ask("v1/qr", { text }).then(
      ({ rows }) => setCode({ text, rows, error: null }),
      (error) => setCode({ text, rows: [], error }),
    );
  }
  useEffect(load, [text]);
  if (code.error)
    return html`<${Problem} error=${code.error} /><button type="button" onClick=${load}>Try again</button>`;
  const rows = code.text === text ? code.rows : [];
  const squares = rows.flatMap((row, y) => [...row].map((dark, x) => (dark === "1" ? `M${x} ${y}h1v1h-1z` : "")));
  // Scanners need a light border of four squares.
  const side = rows.length + 8;
  return html`<svg class="qr" role="img" aria-label=${label} viewBox="-4 -4 ${side} ${side}"><path d=${squares.join("")} /></svg>`;
}
