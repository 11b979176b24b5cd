// The parts that all forms share.

import { useAction, useOverview } from "./live.js";
import { Problem, hint, html, useRef, useState } from "./ui.js";

/** @param {{label: string, tag?: string}} props the others are attributes of the input */
export function Field({ label, tag = "input", ...attributes }) {
  return html`<label>${label}<${tag} autocapitalize="none" autocomplete="off" spellcheck=${false} ...${attributes} /></label>`;
}

export const OwnPassword = () =>
  html`<${Field} type="password" name="password" autocomplete="current-password" required label="The password of this page" />`;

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

/**
 * An `onSubmit` that runs an action with the values of the form's fields.
 * @param {(action: () => Promise<void>) => void} run
 * @param {(values: Record<string, any>, form: HTMLFormElement) => Promise<void>} action
 */
export function submitting(run, action) {
  return (/** @type {Event & {target: HTMLFormElement}} */ event) => {
    event.preventDefault();
    const values = Object.fromEntries(new FormData(event.target));
    run(() => action(values, event.target));
  };
}

/** `useAction` with a `Form` and a `Button` that run their `action` through it. `problem` shows its error. */
export function useControls() {
  const state = useAction();
  const latest = Object.assign(useRef(state).current, state);
  // The components are made once, since Preact would replace the elements of new ones, and lose what was typed.
  const [controls] = useState({
    /** @param {{action: (values: object) => Promise<void>}} props */
    Form: ({ action, ...rest }) => html`<form class="stack" onSubmit=${submitting(latest.run, action)} ...${rest} />`,
    /** @param {{action?: () => Promise<void>}} props */
    Button: ({ action, ...rest }) =>
      html`<button aria-disabled=${latest.isBusy} onClick=${() => action && latest.run(action)} ...${rest} />`,
  });
  return { ...state, ...controls, problem: html`<${Problem} error=${state.error} />` };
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
  const first = useRef(/** @type {HTMLElement | null} */ (null));
  function confirm() {
    setOpen(false);
    first.current?.focus();
    onYes();
  }
  return html`
    <button class="asks ${isOpen ? "" : look}" ...${attributes} ref=${first} aria-label=${isOpen ? null : label} aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>
      ${isOpen ? "Cancel" : text}
    </button>
    ${isOpen && html`<div class="confirm">${children}<button class="danger" onClick=${confirm}>${yes}</button></div>`}
  `;
}

/** @param {string} name @param {string} text */
export function download(name, text) {
  // With a type of text, phones would add .txt to the name.
  const href = URL.createObjectURL(new Blob([text], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
}
