// The parts that all forms share.

import { remember, remembered } from "./api.js";
import { useOverview } from "./live.js";
import { Problem, hint, html, useRef, useState } from "./ui.js";

/** @param {{label: string, tag?: string}} props the others are attributes of the input */
export const Field = ({ label, tag = "input", ...attributes }) => html`<label>
  ${label}<${tag} autocapitalize="none" autocomplete="off" spellcheck=${false} ...${attributes} />
</label>`;

export const OwnPassword = () => html`<input hidden autocomplete="username" value="hypernode" />
  <${Field} type="password" name="password" autocomplete="current-password" required label="The password of this page" />`;

/** A backup has the network file in hex, and that lists all voters after each restart of the network. */
const FILE_BYTES_MAX = 4_000_000;
export const CONFIGURED = "This is fixed in the board's configuration.";
export const WHO_SEES =
  "It asks Cloudflare or Nextcloud what that address is, also when you invite somebody. They see your address, and nothing else.";

/**
 * A row of buttons, of which one is chosen.
 * @param {{label: string, options: Record<string, {title: string}>, chosen: string, onChoose: (key: string) => void}} props
 */
export function Switch({ label, options, chosen, onChoose }) {
  const buttons = Object.entries(options).map(
    ([key, { title }]) =>
      html`<button value=${key} aria-pressed=${key === chosen} onClick=${() => onChoose(key)}>${title}</button>`,
  );
  return html`<div class="switch" role="group" aria-label=${label}>${buttons}</div>`;
}

/** An `onInput` that passes on the field's text. @param {(text: string) => void} set */
export function typed(set) {
  return (/** @type {{target: HTMLInputElement}} */ event) => set(event.target.value);
}

/** A choice that outlasts a reload. @param {string} key @returns {[string, (value: string) => void]} */
export function useRemembered(key) {
  const [value, setValue] = useState(remembered(key) ?? "");
  /** @param {string} chosen */
  function choose(chosen) {
    remember(key, chosen);
    setValue(chosen);
  }
  return [value, choose];
}

/** @type {{isBusy: boolean, result?: any, error: import("./api.js").Failure | null}} */
const IDLE = { isBusy: false, error: null };

/**
 * `run` ignores a second press while the first is under way, and keeps its result or its failure. `Form` and `Button`
 * run their `action` through it, and `problem` shows its error.
 */
export function useControls() {
  const [state, setState] = useState(IDLE);
  /** @param {() => Promise<unknown>} action */
  async function run(action) {
    if (state.isBusy) return;
    setState({ isBusy: true, error: null });
    try {
      setState({ ...IDLE, result: await action() });
    } catch (error) {
      setState({ ...IDLE, error: /** @type {typeof IDLE.error} */ (error) });
    }
  }
  const latest = Object.assign(useRef({}).current, state, { run });
  // The components are made once, since Preact would replace the elements of new ones, and lose what was typed.
  const [controls] = useState({
    /** @param {{action: (values: object, form: HTMLFormElement) => Promise<void>}} props */
    Form({ action, ...rest }) {
      /** @param {Event & {target: HTMLFormElement}} event */
      function submit(event) {
        event.preventDefault();
        latest.run(() => action(Object.fromEntries(new FormData(event.target)), event.target));
      }
      return html`<form class="stack" onSubmit=${submit} ...${rest} />`;
    },
    /** @param {{action?: () => Promise<void>}} props */
    Button: ({ action, ...rest }) =>
      html`<button aria-disabled=${latest.isBusy} onClick=${() => action && latest.run(action)} ...${rest} />`,
  });
  return { ...state, ...controls, run, problem: html`<${Problem} error=${state.error} />` };
}

/**
 * How a task stands. It is there also while empty, since screen readers announce only changes.
 * @param {{tone?: string, text: unknown}} props
 */
export function Outcome({ tone = "idle", text }) {
  return html`<div class="outcome" role="status">${text && html`<p class="note ${tone}">${text}</p>`}</div>`;
}

/** @param {{children: unknown}} props */
export function IfWriting({ children }) {
  return useOverview().canWrite ? children : hint("Your login can only look, and cannot do this.");
}

/**
 * A button that asks first. It turns into Cancel, so that a double tap confirms nothing.
 * @param {{text: string, label?: string, look?: string, yes: string, onYes: () => void, children: unknown}} props `look`
 * is a class of the first button, and the others are its attributes
 */
export function Confirm({ text, label = text, look = "", yes, onYes, children, ...attributes }) {
  const [isOpen, setOpen] = useState(false);
  const first = useRef();
  function confirm() {
    setOpen(false);
    first.current?.focus();
    onYes();
  }
  return html`
    <button class="asks ${isOpen ? "" : look}" ...${attributes} ref=${first}
      aria-label=${isOpen ? null : label} aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
      ${isOpen ? "Cancel" : text}
    </button>
    ${isOpen && html`<div class="confirm">${children}<button class="danger" onClick=${confirm}>${yes}</button></div>`}
  `;
}

/** A button that reads a text file. @param {{kind: string, onRead: (text: string, error?: {message: string}) => void, children: unknown}} props */
export function FileButton({ kind, onRead, children }) {
  const chooser = useRef();
  /** @param {{target: HTMLInputElement}} event */
  function readFile({ target }) {
    const file = target.files?.[0];
    if (!file) return;
    // Otherwise the same file could not be chosen again.
    target.value = "";
    if (file.size === 0) return onRead("", { message: "This file is empty. Download it again." });
    if (file.size > FILE_BYTES_MAX) return onRead("", { message: `This file is too large to be a ${kind}.` });
    // Unlike file.text(), a FileReader understands the UTF-16 that Windows may save.
    const reader = new FileReader();
    reader.onloadend = () => {
      if (reader.result) onRead(String(reader.result).replace(/\r\n?/g, "\n"));
      else onRead("", { message: "This file cannot be read. Download it again." });
    };
    reader.readAsText(file);
  }
  return html`<button id="choose-file" type="button" onClick=${() => chooser.current?.click()}>${children}</button>
    <input type="file" hidden ref=${chooser} onChange=${readFile} />`;
}

/** @param {string} name @param {string} text */
export function download(name, text) {
  // With a type of text, phones would add .txt to the name.
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
}
