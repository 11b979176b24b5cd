// The newest records, and the box to write one.

import { ask } from "./api.js";
import { number, shorten, when } from "./format.js";
import { useAction, useAnswer, withChain } from "./live.js";
import { Card, Problem, html, useRef, useState } from "./ui.js";

/** @import { Overview, Written } from "./types.js" */

const [FEW, MANY] = [6, 50];

/** `crypto.randomUUID` exists only with TLS. */
function randomKey() {
  return Array.from(crypto.getRandomValues(new Uint32Array(4)), (part) => part.toString(16)).join("-");
}

/** @param {Written} record */
function progress(record) {
  if (record.sealed) return "is sealed";
  return record.height === null ? "waits for a block" : `is in block ${number(record.height)}, and waits for the seal`;
}

/** @param {{overview: Overview}} props */
function Write({ overview }) {
  const [content, setContent] = useState("");
  const [topic, setTopic] = useState("");
  const [written, setWritten] = useState(/** @type {Written | null} */ (null));
  const { isBusy, error, run } = useAction();
  // A text that is sent again after a lost answer keeps its key, so the node writes it only once.
  const attempt = useRef({ text: "", key: "" });
  /** @type {Written | null} */
  const followed = useAnswer(written && `v1/records/${written.number}`, withChain(overview)).answer ?? written;
  const size = new TextEncoder().encode(content).length;

  async function write() {
    const record = { content, ...(topic.trim() && { topic: topic.trim() }) };
    const text = JSON.stringify(record);
    if (attempt.current.text !== text) attempt.current = { text, key: randomKey() };
    setWritten(null);
    setWritten(await ask("v1/records", record, { "Idempotency-Key": attempt.current.key }));
    attempt.current = { text: "", key: "" };
    setContent((now) => (now === content ? "" : now));
  }
  /** @param {Event} event */
  function submit(event) {
    event.preventDefault();
    run(write);
  }
  return html`<form onSubmit=${submit}>
    <textarea name="content" rows="2" required aria-label="Text of a new record" placeholder="Write a record…" value=${content}
      onInput=${(/** @type {{target: HTMLTextAreaElement}} */ event) => setContent(event.target.value)} />
    <div class="fields">
      <input name="topic" aria-label="Topic, optional" placeholder="Topic (optional)" autocapitalize="none" value=${topic}
        onInput=${(/** @type {{target: HTMLInputElement}} */ event) => setTopic(event.target.value)} />
      <button class="primary" aria-disabled=${isBusy}>Write</button>
    </div>
    <p class="spread soft small">
      <span role="status">${followed ? `Your record ${progress(followed)}.` : "A record is not secret, and can never be deleted."}</span>
      ${size > overview.text_max * 0.8 && html`<span class=${size > overview.text_max ? "over" : ""}>${number(size)} of ${number(overview.text_max)} bytes</span>`}
    </p>
    <${Problem} error=${error} />
  </form>`;
}

/** @param {{overview: Overview}} props */
export function Records({ overview }) {
  const [shown, setShown] = useState(FEW);
  // Records of programs are shown only for the topic that the reader has chosen.
  const [topic, setTopic] = useState(/** @type {string | null} */ (null));
  const which = topic === null ? "programs=0" : `topic=${encodeURIComponent(topic)}`;
  const { answer, error } = useAnswer(`v1/records?last=${shown}&${which}`, withChain(overview));
  /** @type {string[]} */
  const hidden = answer?.hidden_topics ?? [];
  const none = answer?.older ? "There are only older records." : hidden.length > 0 ? "There are no other records yet." : "Nobody has written a record yet.";
  /** @type {Written[]} */
  const records = [...(answer?.records ?? [])].reverse();
  const more = html`<button class="quiet" onClick=${() => setShown(shown === FEW ? MANY : FEW)}>
    ${shown === FEW ? "Show more" : "Show fewer"}
  </button>`;
  return html`<${Card} id="records" title="Records" aside=${(shown === MANY || records.length >= FEW) && more}>
    ${overview.access === "write" && html`<${Write} overview=${overview} />`}
    <${Problem} error=${error} />
    ${hidden.length > 0 &&
    html`<p class="soft small" id="hidden">
      Records of programs are hidden. Show: ${hidden.map((it) => html`<button class="quiet" onClick=${() => setTopic(it)}>${it}</button>`)}
    </p>`}
    ${topic !== null &&
    html`<p class="soft small" id="hidden">
      Only records of ${topic}. <button class="quiet" onClick=${() => setTopic(null)}>Back to what members wrote</button>
    </p>`}
    ${answer && records.length === 0 && html`<p class="soft">${none}</p>`}
    <ul class="rows">
      ${records.map(
        (record) => html`<li key="${record.sender} ${record.number}">
          <p class="spread small">
            <span>
              <b>${record.sender_name ?? shorten(record.sender_address, 12)}</b>
              ${record.topic && html` <span class="tag">${record.topic}</span>`}
            </span>
            <span class="soft">
              ${record.timestamp !== null && html`<a href="#/chain/message/${record.height}/${record.id}">${when(record.timestamp)}</a> · `}
              <span class=${record.sealed ? "final" : ""}>${record.sealed ? "sealed" : "not sealed yet"}</span>
            </span>
          </p>
          <p class="content" dir="auto">${record.content}</p>
        </li>`,
      )}
    </ul>
  <//>`;
}
