// What a coin's maintainers tell and ask. Their words stay text, so no link in them can be clicked.

import { ask } from "./api.js";
import { count, moment } from "./format.js";
import { useChain, useOverview, usePublic } from "./live.js";
import { useControls } from "./tools.js";
import { Card, hint, html, sentence } from "./ui.js";

/** @typedef {import("./types.js").Notices["notices"][number]} Notice */

/** @param {number} part @param {number} whole */
const percent = (part, whole) => `${Math.floor((1000 * part) / (whole || 1)) / 10} %`;

/** @param {{notice: Notice, onAnswer?: (answer: number) => Promise<void>}} props `onAnswer` is for who may answer */
function Poll({ notice: { answers, is_open, result, why_no_result, own_answer, own_shares }, onAnswer }) {
  const { Button, problem } = useControls();
  const answered = result?.shares.reduce((sum, it) => sum + it, 0) ?? 0;
  const canAnswer = onAnswer && is_open && own_shares !== 0;

  const rows = answers.map((answer, index) => {
    const isOwn = own_answer === index + 1;
    const label = `${answer}${isOwn ? " ✓" : ""}`;
    const shares = result?.shares[index] ?? 0;
    return html`<li>
      ${canAnswer ? html`<${Button} class=${isOwn ? "primary" : ""} aria-pressed=${isOwn} action=${() => onAnswer(index + 1)}>${label}<//>` : html`<b>${label}</b>`}
      ${answered > 0 && html`<span>${percent(shares, answered)}</span><progress aria-label=${answer} max=${answered} value=${shares} />`}
    </li>`;
  });
  const turnout =
    result &&
    (answered === 0
      ? `No answer is counted${result.is_final ? "" : " yet"}.`
      : `${result.is_final ? "Final" : "So far"}: ${count(result.members, "node")} with ${percent(answered, result.all_shares)} of the shares answered. The largest reward address has ${percent(result.largest_payee_shares, answered)} of the answers.`);

  return html`<ul class="answers">${rows}</ul>
    ${problem}
    ${canAnswer && own_answer && html`<p role="status">Your answer is saved, and is counted with the next seal. You may change it until the end.</p>`}
    ${is_open && own_shares === 0 && hint("This node earned no shares in the week before the poll, so it has no say.")}
    <p class="turnout">${turnout ?? sentence(why_no_result ?? "")}</p>
    ${hint("An answer weighs as much as its node's shares in the week before the poll. The result binds nobody.")}`;
}

/** @param {Notice[]} notices @param {(id: string, answer: number) => Promise<void>} [onAnswer] */
function cards(notices, onAnswer) {
  return notices.map((it) => {
    const isPoll = it.answers.length > 0;
    const title = `Maintainers' ${isPoll ? "poll" : "notice"}`;
    return html`<${Card} key=${it.id} id="notice-${it.id}" title=${title} aside="${it.is_open ? "until" : "ended"} ${moment(it.ends_at)}">
      <p class="notice">${it.text}</p>
      ${isPoll && html`<${Poll} notice=${it} onAnswer=${onAnswer && ((/** @type {number} */ answer) => onAnswer(it.id, answer))} />`}
    <//>`;
  });
}

/** For the owner of a board. */
export function OwnNotices() {
  const { access, canWrite } = useOverview();
  const { answer, refresh } = useChain(access === "none" ? null : "v1/notices");
  /** @param {string} id @param {number} answer */
  async function send(id, answer) {
    await ask("v1/notices", { action: "answer", id, answer });
    refresh();
  }
  return (
    answer?.notices.length > 0 && html`<div class="view">${cards(answer.notices, canWrite ? send : undefined)}</div>`
  );
}

/** For visitors of the public list. */
export function PublicNotices() {
  return cards(usePublic("overview/notices").answer?.notices ?? []);
}
