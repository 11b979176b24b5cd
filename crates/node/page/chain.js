// Blocks, seals and messages to click through. Their addresses, after `#/chain`:
// `/blocks/HEIGHT` (a list, from that height down), `/block/HEIGHT`, `/seal/INDEX` and `/message/HEIGHT/ID`.

import { bareWhen, count, number, shorten, when } from "./format.js";
import { useChain, useOverview } from "./live.js";
import { Card, html, softText } from "./ui.js";

/** @import { Header, Message, Seal } from "./types.js" */
/** @typedef {{[K in keyof Header]: K extends "forger_name" ? Header[K] : NonNullable<Header[K]>}} ForgedHeader any but genesis */

const LISTED = 15;

/** @param {number} height */
function blockLink(height) {
  return height > 0 ? html`<a href="#/chain/block/${height}">Block ${number(height)}</a>` : "Genesis";
}

/** @param {number} index */
function sealLink(index) {
  return html`<a href="#/chain/seal/${index}">Seal ${number(index)}</a>`;
}

/** @param {{height: number}} props */
function Finality({ height }) {
  return height <= (useOverview().seal?.height ?? 0)
    ? html`<span class="final">sealed</span>`
    : html`<span class="soft">not sealed</span>`;
}

/**
 * Links to the neighbours of a view; `false` where there is none.
 * @param {string | false} older @param {string | false} newer
 */
function steps(older, newer) {
  /** @param {string | false} route @param {string} text */
  const step = (route, text) =>
    route === false ? html`<span class="soft">${text}</span>` : html`<a href="#/chain${route}">${text}</a>`;
  return html`<span class="steps">${step(older, "← Older")}${step(newer, "Newer →")}</span>`;
}

/** @param {Record<string, unknown>} entries */
function facts(entries) {
  return html`<dl class="facts">${Object.entries(entries).map(([name, value]) => html`<dt>${name}</dt><dd>${value}</dd>`)}</dl>`;
}

/** @param {string[]} titles @param {unknown[][]} rows */
function table(titles, rows) {
  if (rows.length === 0) return null;
  return html`<table>
    <thead><tr>${titles.map((title) => html`<th scope="col">${title}</th>`)}</tr></thead>
    <tbody>${rows.map((row) => html`<tr>${row.map((cell) => html`<td>${cell}</td>`)}</tr>`)}</tbody>
  </table>`;
}

/** @param {{top: number | null}} props */
function Blocks({ top }) {
  const { seal, height } = useOverview();
  const range =
    top === null ? `count=${LISTED}` : `start=${Math.max(1, top - LISTED + 1)}&count=${Math.min(top, LISTED)}`;
  const { answer, problem } = useChain(`v1/headers?${range}`);
  /** @type {ForgedHeader[]} */
  const all = answer?.headers ?? [];
  // Genesis has no forger.
  const headers = all.filter((header) => header.height > 0).sort((a, b) => b.height - a.height);
  const oldest = headers.at(-1)?.height ?? 0;
  const newer = top !== null && (top + LISTED < height ? `/blocks/${top + LISTED}` : "");
  const rows = headers.map((it) => [
    blockLink(it.height),
    it.forger_name ?? shorten(it.forger_address, 12),
    bareWhen(it.timestamp),
    html`<${Finality} height=${it.height} />`,
  ]);
  return html`<${Card} id="blocks" title="Blocks" aside=${steps(oldest > 1 && `/blocks/${oldest - 1}`, newer)}>
    ${seal && softText(html`${sealLink(seal.index)} is the newest, and covers all blocks up to ${number(seal.height)}.`)}
    ${problem}
    ${answer && headers.length === 0 && softText("There are no blocks here yet.")}
    ${table(["Block", "Forged by", "Time", "State"], rows)}
  <//>`;
}

/** @param {ForgedHeader & {messages: Message[]}} block */
function describeBlock(block) {
  const { height, messages } = block;
  const rows = messages.map((it) => [
    html`<a href="#/chain/message/${height}/${it.id}"><code>${it.id.slice(0, 8)}</code></a>`,
    it.kind,
    it.sender_name ?? shorten(it.sender_address, 12),
  ]);
  return [
    facts({
      State: html`<${Finality} height=${height} />`,
      "Forged by": block.forger_name ?? block.forger_address,
      Time: `${when(block.timestamp)}, in slot ${block.slot} of round ${number(block.round)}`,
      "Builds on": [blockLink(height - 1), " and ", sealLink(block.seal.index)],
      Hash: html`<code>${block.hash}</code>`,
    }),
    html`<h3>${count(rows.length, "message")}</h3>`,
    table(["Message", "Kind", "From"], rows),
  ];
}

/** @param {Seal} seal */
function describeSeal(seal) {
  const rows = seal.voters.map((it) => [
    it.name ?? shorten(it.address, 12),
    it.weight,
    it.signed ? "in the seal" : html`<span class="soft">not in the seal</span>`,
  ]);
  return [
    facts({
      Round: number(seal.round),
      "Seals up to": blockLink(seal.height),
      Kind: seal.quick ? "quick: it makes a block final" : "round: it also settles members, votes and figures",
      "Signed by": seal.certificate
        ? `${seal.certificate.percent} % of the voters, by weight`
        : "nobody: it comes from the network file",
      Id: html`<code>${seal.id}</code>`,
    }),
    table(["Voter", "Weight", "Signature"], rows),
  ];
}

/** @param {{found?: Message & {height: number}}} answer */
function describeMessage({ found: message }) {
  if (!message) return softText("No block has this message. Its block may have been replaced before it was sealed.");
  const { record } = message.body;
  return facts({
    Kind: message.kind,
    From: message.sender_name ?? message.sender_address,
    In: [blockLink(message.height), ", ", html`<${Finality} height=${message.height} />`],
    ...(record
      ? {
          Number: record.number,
          Topic: record.topic || "none",
          Text: html`<p class="content" dir="auto">${record.content}</p>`,
        }
      : { Body: html`<pre>${JSON.stringify(message.body[message.kind] ?? message.body, null, 2)}</pre>` }),
    Id: html`<code>${message.id}</code>`,
    Signature: html`<code>${message.signature}</code>`,
  });
}

/** @param {{path: string, describe: Function}} props the others go to `Card` */
function Entry({ path, describe, ...card }) {
  const { answer, problem } = useChain(path);
  return html`<${Card} ...${card}>${problem}${answer && describe(answer)}<//>`;
}

/** @param {{route: string[]}} props */
export function Chain({ route: [kind, digits = "", id = ""] }) {
  const { height, seal } = useOverview();
  // Anybody can send a link, so only numbers and hashes get from the address into a request.
  const at = /^\d{1,15}$/.test(digits) ? Number(digits) : null;
  if (at && kind === "block") {
    const aside = steps(at > 1 && `/block/${at - 1}`, at < height && `/block/${at + 1}`);
    return html`<${Entry} id="block" title="Block ${number(at)}" aside=${aside}
      path="v1/blocks/${at}" describe=${describeBlock} />`;
  }
  if (at !== null && kind === "seal") {
    const aside = steps(at > 0 && `/seal/${at - 1}`, at < (seal?.index ?? 0) && `/seal/${at + 1}`);
    return html`<${Entry} id="seal" title="Seal ${number(at)}" aside=${aside}
      path="v1/seals/${at}" describe=${describeSeal} />`;
  }
  if (at !== null && kind === "message" && /^[0-9a-f]{64}$/.test(id)) {
    return html`<${Entry} id="message" title="Message" path="v1/txs/${id}?from=${at}" describe=${describeMessage} />`;
  }
  return html`<${Blocks} top=${(kind === "blocks" && at) || null} />`;
}
