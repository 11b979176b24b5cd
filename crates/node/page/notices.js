// What a coin's maintainers tell and ask. Their words stay text, so no link in them can be clicked.

import { ask } from "./api.js";
import { count, list, moment, percent } from "./format.js";
import { useChain, useOverview } from "./live.js";
import { IfWriting, useControls } from "./tools.js";
import { Card, Fold, caution, hint, html, sentence, useState } from "./ui.js";

/** @import { Notices } from "./types.js" */
/** @typedef {Notices["notices"][number]} Notice */
/** @typedef {(id: string, answer: number) => Promise<void>} OnAnswer */

const NOT_LOADED = "Notices and polls could not be loaded, so some may be missing.";
const ANSWER_STATES = {
  saved: "Your answer is saved. It counts if a block takes it before the end.",
  in_block: "Your answer is in a block, and waits for the next seal.",
  sealed: "Your answer is counted.",
  late: "Your last answer came too late: no block took it in time.",
};

/** @param {NonNullable<Notice["result"]>} result @param {number} answered the shares of all answers */
function describeTurnout({ is_final, members, all_shares, largest_payee_shares }, answered) {
  if (answered === 0) return `No answer is counted${is_final ? "" : " yet"}.`;
  const who = `${count(members, "node")} with ${percent(answered / all_shares)} of the shares answered.`;
  const largest = `The largest reward address has ${percent(largest_payee_shares / answered)} of the answers.`;
  return `${is_final ? "Final" : "So far"}: ${who} ${largest}`;
}

/** @param {{notice: Notice, onAnswer?: OnAnswer}} props `onAnswer` is for who may answer */
function Poll({ notice, onAnswer }) {
  const { id, answers, is_open, result, own_answer, own_answer_state: state, own_shares } = notice;
  const { Button, problem } = useControls();
  const answered = result?.shares.reduce((sum, shares) => sum + shares, 0) ?? 0;
  const hasSay = own_shares !== 0;
  const canAnswer = onAnswer && notice.takes_answers && hasSay;

  const rows = answers.map((answer, index) => {
    const isOwn = own_answer === index + 1;
    const label = `${answer}${isOwn ? " ✓" : ""}`;
    const shares = result?.shares[index] ?? 0;
    const button = { class: isOwn ? "primary" : "", "aria-pressed": isOwn, action: () => onAnswer?.(id, index + 1) };
    return html`<li>
      ${canAnswer ? html`<${Button} ...${button}>${label}<//>` : html`<b>${label}</b>`}
      ${answered > 0 && html`<span>${percent(shares / answered)}</span><progress aria-label=${answer} max=${answered} value=${shares} />`}
    </li>`;
  });

  return html`<ul class="answers">${rows}</ul>
    ${problem}
    ${state && hasSay && html`<p role="status">${ANSWER_STATES[state]}${canAnswer && " You may change it."}</p>`}
    ${is_open && !hasSay && hint("This node earned no shares in the week before the poll, so it has no say.")}
    ${is_open && !notice.takes_answers && hint("It is too late to answer: no block is due before the end.")}
    <p class="turnout">${result ? describeTurnout(result, answered) : sentence(notice.why_no_result ?? "")}</p>
    ${hint("An answer weighs as much as its node's shares in the week before the poll. The result binds nobody.")}`;
}

/** The start of a notice, which opens to the whole. @param {{notice: Notice, isAlone: boolean, onAnswer?: OnAnswer}} props */
function Entry({ notice, isAlone, onAnswer }) {
  const [startsOpen] = useState(isAlone);
  const isPoll = notice.answers.length > 0;
  const kind = isPoll ? `Poll${notice.own_answer ? " ✓" : ""}` : "Notice";
  return html`<details id="notice-${notice.id}" open=${startsOpen}>
    <summary class="notice"><b class="opens">${kind}:</b> ${notice.text}</summary>
    <div class="stack">
      ${hint(`${notice.is_open ? "Until" : "Ended"} ${moment(notice.ends_at)}`)}
      ${isPoll && html`<${Poll} ...${{ notice, onAnswer }} />`}
    </div>
  </details>`;
}

/**
 * One card for all, so that they leave room for the rest of the page. `doubt` says why some may be missing.
 * @param {{notices: Notice[], doubt?: string | null, onAnswer?: OnAnswer}} props
 */
export function NoticeCard({ notices, doubt, onAnswer }) {
  if (notices.length === 0 && !doubt) return null;
  const open = notices.filter((notice) => notice.is_open).reverse();
  const ended = notices.filter((notice) => !notice.is_open);
  /** @param {Notice} notice */
  function entry(notice) {
    const isAlone = notice.is_open && open.length === 1;
    return html`<${Entry} key=${notice.id} ...${{ notice, isAlone, onAnswer }} />`;
  }

  return html`<${Card} id="notices" title="From the maintainers">
    ${caution(doubt)}
    ${open.map(entry)}
    ${ended.length > 0 && html`<${Fold} id="ended" title=${count(ended.length, "ended poll")}>${ended.map(entry)}<//>`}
  <//>`;
}

function useNotices() {
  const { answer, error, refresh } = useChain(useOverview().access === "none" ? null : "v1/notices");
  /** @type {Notices | null} */
  const known = answer;
  /** @param {object} order */
  async function send(order) {
    await ask("v1/notices", order);
    refresh();
  }
  return { known, doubt: error ? NOT_LOADED : known?.why_incomplete, send };
}

export function OwnNotices() {
  const { canWrite } = useOverview();
  const { known, doubt, send } = useNotices();
  const notices = known?.notices ?? [];
  if (notices.length === 0 && !doubt) return null;

  /** @type {OnAnswer} */
  const onAnswer = (id, answer) => send({ action: "answer", id, answer });
  return html`<div class="view">
    <${NoticeCard} ...${{ notices, doubt }} onAnswer=${canWrite ? onAnswer : undefined} />
  </div>`;
}

/** For a reader's maintainer: what other readers have posted, and this one has neither confirmed nor declined. */
export function WaitingNotices() {
  const { known, doubt, send } = useNotices();
  const { Button, problem } = useControls();
  const waiting = known?.postings.filter((posting) => posting.waits_here) ?? [];
  if (waiting.length === 0 && !doubt) return null;

  const rows = waiting.map(
    ({ id, text, answers, readers, ends_at }) => html`<li key=${id}>
      <p class="notice">${text}${answers.length > 0 && ` (${answers.join(" / ")})`}</p>
      ${hint(`Posted by ${list(readers)}, until ${moment(ends_at)}.`)}
      ${hint(sentence(`If it is yours, run \`hypernode notice confirm ${id}\``))}
      <${IfWriting}><div class="fields"><${Button} action=${() => send({ action: "decline", id })}>Decline<//></div><//>
    </li>`,
  );
  return html`<${Card} id="waiting-notices" title="Notices that wait for this reader">
    ${caution(doubt)}
    <ul class="rows">${rows}</ul>
    ${problem}
  <//>`;
}
