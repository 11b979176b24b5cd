// Stamping a file, and checking a proof. The node gets only the file's hash.

import { Failure, ask } from "./api.js";
import { hashFile } from "./blake2b.js";
import { duration, moment, number } from "./format.js";
import { POLL_MS, useOverview } from "./live.js";
import { Field, IfWriting, download, useControls } from "./tools.js";
import { Card, Fold, Problem, hint, html, useEffect, useRef, useState } from "./ui.js";

/** @typedef {{hash: (file: File) => Promise<string>, wait: () => Promise<void>}} Steps they throw if the user has cancelled */

/** The node takes a request of 512 KiB. */
const PROOF_BYTES_MAX = 480_000;
const CANCELLED = new Failure(0, "", "");

/** @param {File} file @param {unknown} error @returns {never} */
function unreadable(file, error) {
  throw error === CANCELLED
    ? error
    : new Failure(0, `the browser cannot read ${file.name}`, "choose it again, or a copy on this device");
}

/**
 * A form whose work takes long. It shows the progress, and can be cancelled.
 * @param {{button: string, work: (values: any, steps: Steps) => Promise<unknown>, children: unknown}} props `work` returns what to show
 */
function FileForm({ button, work, children }) {
  const { Form, Button, isBusy, error } = useControls();
  const [shown, show] = useState(/** @type {unknown} */ (null));
  // A record that just misses a round is sealed at the end of the next.
  const longest = duration(2 * useOverview().round_ms);
  const isCancelled = useRef(false);
  const cancel = () => void (isCancelled.current = true);
  useEffect(() => cancel, []);
  /** @param {string} text @param {number} [part] */
  function report(text, part) {
    if (isCancelled.current) throw CANCELLED;
    show(
      html`<p class="note idle">${text}</p>${part !== undefined && html`<progress aria-label=${text} value=${part} />`}`,
    );
  }
  /** @type {Steps} */
  const steps = {
    hash: (file) => hashFile(file, (part) => report("Reading the file…", part)).catch((why) => unreadable(file, why)),
    async wait() {
      report(`Waiting for the members to seal it. That takes up to ${longest} if enough of them are online.`);
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    },
  };
  /** @param {object} values */
  async function start(values) {
    isCancelled.current = false;
    let result = null;
    show(null);
    try {
      result = await work(values, steps);
    } finally {
      show(isCancelled.current ? null : result);
    }
  }
  // A result must not stand beside another file than its own.
  return html`<${Form} action=${start} onInput=${() => (cancel(), show(""))}>
    ${children}
    <div class="fields">
      <${Button} class=${shown && !isBusy ? "" : "primary"}>${button}<//>
      ${isBusy && html`<button type="button" onClick=${cancel}>Cancel</button>`}
    </div>
    <div class="stack outcome" role="status">${shown}</div>
    <${Problem} error=${isCancelled.current ? null : error} />
  <//>`;
}

/** @param {{file: File}} values @param {Steps} steps */
async function stamp({ file }, steps) {
  const digest = await steps.hash(file);
  for (;;) {
    // The node writes one record, however often it is asked.
    const { sealed, timestamp, proof } = await ask("v1/stamps", { digest });
    if (sealed) {
      return html`<p class="note good"><b>${file.name}</b> is stamped: it existed on ${moment(timestamp)}.</p>
        <button type="button" class="primary" onClick=${() => download(`${file.name}.proof`, proof)}>Download the proof</button>
        ${hint("Keep it with the file. It fits only this exact version.")}`;
    }
    await steps.wait();
  }
}

/** @param {File} file */
async function readProof(file) {
  if (!file.name) throw new Failure(0, "the proof is missing", "choose it, or paste its text");
  if (file.size > PROOF_BYTES_MAX)
    throw new Failure(0, `the proof ${file.name} is too large`, "check that the two files are not swapped");
  const bytes = new Uint8Array(await file.arrayBuffer().catch((why) => unreadable(file, why)));
  // Windows may have saved it in UTF-16.
  return new TextDecoder({ 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] ?? "utf-8").decode(bytes);
}

/** @param {{file: File, proof: File, pasted: string}} values @param {Steps} steps */
async function verify({ file, proof, pasted }, steps) {
  const it = await ask("v1/verify", {
    proof: (!proof.name && pasted.trim()) || (await readProof(proof)),
    digest: await steps.hash(file),
  });
  const renewal = html`<p class="note warn">The members have gone on without somebody since, so outsiders need a renewed proof and the present network file. Keep the old proof too.</p>
    <button type="button" id="renewed" class="primary" onClick=${() => download(`${file.name}.renewed.proof`, it.renewed_proof)}>Download the renewed proof</button>`;
  return html`<p class="note good">The proof is good: <b>${file.name}</b> existed on ${moment(it.timestamp)}.</p>
    ${it.renewed_proof && renewal}
    <p class="small">
      Stamped by ${it.writer_name ?? it.writer_address}${it.signed && `, and sealed by ${it.signed} of ${it.voters} members`}.
      ${it.vouched ? ` They vouch for ${moment(it.vouched)}.` : " The time is the word of one member."}
      ${" "}If much depends on it, ask a member whether seal ${number(it.seal)} has the id <code>${it.seal_id}</code>.
    </p>`;
}

function ForOutsiders() {
  const { Button, problem } = useControls();
  const save = async () => download("network.toml", (await ask("v1/network-file")).text);
  return html`<${Card} id="outsiders" title="Let somebody else check">
    <p>Give them the file, its proof, and the network file. They need the program, but no board.</p>
    <div class="fields"><${Button} id="network-file" action=${save}>Download network.toml<//></div>
    ${problem}
    <p class="soft small">They type <code>hypernode verify FILE PROOF --network network.toml</code></p>
  <//>`;
}

/** A handler that empties another field, so that the form has only the last proof. @param {string} name */
function clears(name) {
  return (/** @type {{target: HTMLInputElement}} */ { target }) => {
    const other = /** @type {HTMLInputElement} */ (target.form?.elements.namedItem(name));
    if (target.value) other.value = "";
  };
}

export function Stamp() {
  const file = html`<${Field} type="file" name="file" label="The file" required />`;
  return html`
    <${Card} id="stamp" title="Stamp a file">
      <p>Get a proof that you have a file today. The file stays on this device: the members see only its fingerprint.</p>
      <${IfWriting}><${FileForm} button="Stamp it" work=${stamp}>${file}<//><//>
    <//>
    <${Card} id="verify" title="Check a proof">
      <${FileForm} button="Check it" work=${verify}>
        ${file}
        <${Field} type="file" name="proof" label="Its proof" onChange=${clears("pasted")} />
        <${Fold} title="Or paste the proof">
          <textarea name="pasted" class="line" rows="3" aria-label="The text of the proof" onInput=${clears("proof")} />
        <//>
      <//>
    <//>
    <${ForOutsiders} />
  `;
}
