// What the page says about a reason of the node's health. The words come from the node's table of reasons.

/** @import { Reason } from "./types.js" */

/**
 * Without advice, the node's own text is shown, since it has the names and figures. Otherwise that text is the `detail`.
 * @param {Reason} reason
 * @returns {{code: string, title: string, text: string, detail?: string, link?: [string, string], kind?: Reason["kind"]}}
 */
export function advise({ code, kind, title, advice, link, text }) {
  return { code, kind, title, link: link ?? undefined, text: advice ?? text, detail: advice ? text : undefined };
}
