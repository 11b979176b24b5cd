// The present round: its picture, its slots, and the newest seal.

import { count, delay, duration, number } from "./format.js";
import { useOverview } from "./live.js";
import { Picture } from "./picture.js";
import { Card, html, useLayoutEffect, useRef } from "./ui.js";

/** @import { Overview, Round, Slot } from "./types.js" */

/**
 * A bar that fills from `from` to `to`. The browser moves it between polls.
 * @param {{from: number, to: number, now: number, isMoving: boolean}} props
 */
function Progress({ from, to, now, isMoving }) {
  const bar = useRef();
  useLayoutEffect(() => {
    const motion = bar.current?.animate(
      { transform: ["scaleX(0)", "scaleX(1)"] },
      { duration: to - from, delay: from - now, fill: "both" },
    );
    if (!isMoving || matchMedia("(prefers-reduced-motion: reduce)").matches) motion?.pause();
    return () => motion?.cancel();
  }, [from, to, now, isMoving]);
  return html`<span class="track"><span ref=${bar} /></span>`;
}

/** @param {Slot} slot @param {Overview} overview */
function outcome(slot, overview) {
  if (slot.outcome === "to_come") return `in ${duration(Math.max(slot.starts_at - overview.time, 1000))}`;
  if (slot.height === null) return slot.outcome;
  const text = `block ${slot.height}`;
  return overview.access === "none" ? text : html`<a href="#/chain/block/${slot.height}">${text}</a>`;
}

/**
 * The class and the text of the seal's place.
 * @param {Round} round @param {Overview} overview
 */
function sealing(round, { idle_ms, time }) {
  if (round.sealed) return ["sealed", "sealed"];
  if (idle_ms !== null) return ["idle", "idle"];
  if (time >= round.voting_starts_at) return ["now", "voting"];
  return ["to_come", `in ${duration(Math.max(round.voting_starts_at - time, 1000))}`];
}

/** @param {{isFresh: boolean}} props */
export function RoundCard({ isFresh }) {
  const { members, round } = useOverview();
  return html`<${Card} id="now" title=${round ? `Round ${number(round.round)}` : "Before the first round"}>
    ${members.length > 0 && html`<${Picture} />`}
    ${round && html`<${Slots} ...${{ round, isFresh }} />`}
  <//>`;
}

/** @param {{round: Round, isFresh: boolean}} props */
function Slots({ round, isFresh }) {
  const overview = useOverview();
  const { idle_ms, time } = overview;
  const [sealClass, sealText] = sealing(round, overview);
  /** @param {number} from @param {number} to */
  const progress = (from, to) => html`<${Progress} from=${from} to=${to} now=${time} isMoving=${isFresh} />`;
  return html`
    <ol class="slots" aria-label="Slots and their jurors">
      ${round.slots.map(
        (slot) => html`<li class=${slot.outcome}>
          ${progress(slot.starts_at, slot.starts_at + overview.slot_ms)}
          <b title=${slot.juror}>${slot.juror ?? "nobody"}</b>
          <span>${outcome(slot, overview)}</span>
        </li>`,
      )}
      <li class="sealing ${sealClass}">
        ${progress(round.forged_until, round.ends_at)}<b>Seal</b><span>${sealText}</span>
      </li>
    </ol>
    ${
      idle_ms !== null &&
      html`<p class="soft small" id="idle">The network is idle. Blocks come when somebody writes, or else in ${duration(idle_ms)}.</p>`
    }
    <p class="soft small"><${LastSeal} /></p>
  `;
}

function LastSeal() {
  const { access, seal, signers } = useOverview();
  if (!seal) return "No round is sealed yet.";
  const name = `Seal ${number(seal.index)}`;
  const signed = signers.length > 0 ? ` It has ${count(signers.length, "signature")}` : "";
  const took = seal.delay_ms === null ? "" : `, and took ${delay(seal.delay_ms)}`;
  return [
    access === "none" ? name : html`<a href="#/chain/seal/${seal.index}">${name}</a>`,
    ` made everything up to block ${number(seal.height)} final.${signed && `${signed}${took}.`}`,
  ];
}
