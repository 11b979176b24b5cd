// The newest records, the search among all, and the box to write one.

import { ask } from "./api.js";
import { count, number, shorten, when } from "./format.js";
import { useChain, useOverview } from "./live.js";
import { Field, typed, useControls } from "./tools.js";
import { Card, Fold, hint, html, softText, useRef, useState } from "./ui.js";

/** @import { Written } from "./types.js" */
/** @typedef {{query: string, words: string[], records: Written[], place: string | null}} Found `place` is null at the oldest record */

const [FEW, MANY] = [6, 50];
/** One press reads at most so many answers, since a text may be nowhere among millions of records. */
const SEARCH_PAGES_MAX = 20;

/** `crypto.randomUUID` exists only with TLS. */
function randomKey() {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(16)).join("-");
}

/** @param {string} text */
function fold(text) {
  return text.normalize().toLowerCase();
}

/** @param {Written} record */
function progress(record) {
  if (record.sealed) return "is sealed";
  return record.height === null ? "waits for a block" : `is in block ${number(record.height)}, and waits for the seal`;
}

/** @param {{onWritten: () => void}} props */
function Write({ onWritten }) {
  const { text_max } = useOverview();
  const [content, setContent] = useState("");
  const [topic, setTopic] = useState("");
  const { Form, Button, problem, result: written } = useControls();
  // A text that is sent again after a lost answer keeps its key, so the node writes it only once.
  const attempt = useRef({ text: "", key: "" });
  const followed = useChain(written ? `v1/records/${written.number}` : null).answer ?? written;
  const size = new TextEncoder().encode(content).length;

  async function write() {
    const record = { content, ...(topic.trim() && { topic: topic.trim() }) };
    const text = JSON.stringify(record);
    if (attempt.current.text !== text) attempt.current = { text, key: randomKey() };
    const answer = await ask("v1/records", record, { "Idempotency-Key": attempt.current.key });
    attempt.current = { text: "", key: "" };
    setContent((now) => (now === content ? "" : now));
    onWritten();
    return answer;
  }
  return html`<${Form} class="" action=${write}>
    <textarea name="content" rows="2" required aria-label="Text of a new record" placeholder="Write a record…"
      value=${content} onInput=${typed(setContent)} />
    <div class="fields">
      <input name="topic" aria-label="Topic, optional" placeholder="Topic (optional)" autocapitalize="none" value=${topic}
        onInput=${typed(setTopic)} />
      <${Button} class="primary">Write<//>
    </div>
    <p class="spread soft small">
      <span role="status">${followed ? `Your record ${progress(followed)}.` : "A record is not secret, and can never be deleted."}</span>
      ${size > text_max * 0.8 && html`<span class=${size > text_max ? "over" : ""}>${number(size)} of ${number(text_max)} bytes</span>`}
    </p>
    ${problem}
  <//>`;
}

/** @param {Written} record */
function row(record) {
  const { topic, timestamp, sealed } = record;
  return html`<li key="${record.sender} ${record.number}">
    <p class="spread small">
      <span>
        <b>${record.sender_name ?? shorten(record.sender_address, 12)}</b>
        ${topic && html` <span class="tag">${topic}</span>`}
      </span>
      <span class="soft">
        ${timestamp !== null && html`<a href="#/chain/message/${record.height}/${record.id}">${when(timestamp)}</a> · `}
        <span class=${sealed ? "final" : ""}>${sealed ? "sealed" : record.height === null ? "waiting" : "not sealed yet"}</span>
      </span>
    </p>
    <p class="content" dir="auto">${record.content}</p>
  </li>`;
}

/** With the records that wait on this board. @param {{records: Written[], waiting?: Written[]}} answer */
function newestFirst({ records, waiting = [] }) {
  return [...records, ...waiting].reverse();
}

/**
 * Reads on into the past. The node selects by topic and sender, and the text is looked for here.
 * @param {Found} found @returns {Promise<Found>}
 */
async function searchOlder({ query, words, records, place }) {
  const more = [];
  for (let page = 0; place !== null && more.length < MANY && page < SEARCH_PAGES_MAX; page++) {
    /** @type {{records: Written[], waiting?: Written[], older: number | null, skip: number}} */
    const answer = await ask(`v1/records?last=${words.length > 0 ? 500 : MANY}&${query}${place || "&waiting=1"}`);
    more.push(...newestFirst(answer).filter((it) => words.every((word) => fold(it.content).includes(word))));
    place = answer.older === null ? null : `&before=${answer.older}&skip=${answer.skip}`;
  }
  return { query, words, records: [...records, ...more], place };
}

/** @param {{found: Found | null, setFound: (found: Found | null) => void}} props */
function Search({ found, setFound }) {
  const { members } = useOverview();
  const { Form, Button, problem, isBusy, error } = useControls();
  /** @param {Record<string, string>} values */
  async function search({ words, prefix, sender }) {
    const given = Object.entries({ prefix: prefix.trim(), sender: sender.trim(), programs: prefix.trim() ? "" : "0" });
    const query = `${new URLSearchParams(given.filter(([, value]) => value))}`;
    setFound(await searchOlder({ query, words: fold(words).match(/\S+/g) ?? [], records: [], place: "" }));
  }
  const summary = found && `${count(found.records.length, "record")} found${found.place ? " so far" : ""}.`;
  return html`
    <${Fold} id="search" title=${found ? "Close the search" : "Search"} onToggle=${() => setFound(null)}>
      <${Form} role="search" action=${search}>
        <${Field} type="search" name="words" label="Words in the text" />
        <div class="fields"><${Field} name="prefix" label="Topic begins with" /><${Field} name="sender" label="Written by" list="senders" /></div>
        <datalist id="senders">${members.map(({ name }) => html`<option value=${name} />`)}</datalist>
        <div class="fields">
          <${Button}>Search<//><span class="soft small" role="status">${isBusy ? "Searching…" : !error && summary}</span>
        </div>
        ${problem}
      <//>
    <//>
    ${found && html`<ul class="rows">${found.records.map(row)}</ul>`}
    ${found?.place && html`<${Button} id="older" action=${() => searchOlder(found).then(setFound)}>Search older records<//>`}
  `;
}

export function Records() {
  const { canWrite, health } = useOverview();
  const [shown, setShown] = useState(FEW);
  const [found, setFound] = useState(/** @type {Found | null} */ (null));
  // Records of programs are shown only for the topic that the reader has chosen.
  const [topic, setTopic] = useState(/** @type {string | null} */ (null));
  const which = topic === null ? "programs=0" : `topic=${encodeURIComponent(topic)}`;
  const { answer, problem, refresh } = useChain(`v1/records?last=${shown}&${which}&waiting=1`);
  /** @type {string[]} */
  const hidden = answer?.hidden_topics ?? [];
  const none = hidden.length > 0 ? "There are no other records yet." : "Nobody has written a record yet.";
  const records = answer ? newestFirst(answer) : [];
  const isHeldUp = answer?.waiting?.length > 0 && health !== "healthy";
  const more = html`<button class="quiet" onClick=${() => setShown(shown === FEW ? MANY : FEW)}>
    ${shown === FEW ? "Show more" : "Show fewer"}
  </button>`;
  /** @param {string | null} topic */
  const topicButton = (topic) =>
    html`<button class="quiet" onClick=${() => setTopic(topic)}>${topic ?? "Back to what members wrote"}</button>`;
  const newest = html`
    ${hidden.length > 0 && html`<p class="soft small" id="hidden">Records of programs are hidden. Show: ${hidden.map(topicButton)}</p>`}
    ${topic !== null && html`<p class="soft small" id="hidden">Only records of ${topic}. ${topicButton(null)}</p>`}
    ${isHeldUp && hint("What is waiting is saved on this board, and goes out when the network goes on. Do not write it again.")}
    ${answer && records.length === 0 && softText(answer.older ? "There are only older records." : none)}
    <ul class="rows">${records.map(row)}</ul>`;
  return html`<${Card} id="records" title="Records" aside=${!found && (shown === MANY || records.length >= FEW) && more}>
    ${canWrite && html`<${Write} onWritten=${refresh} />`}
    <${Search} ...${{ found, setFound }} />
    ${problem}
    ${!found && newest}
  <//>`;
}
