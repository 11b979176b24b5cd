// The line that says whether all is well, and what to do if not.

import { list, when } from "./format.js";
import { html, sentence } from "./ui.js";

/** @typedef {{tone: "good" | "warn" | "bad" | "idle", title: string, lines: string[]}} Summary */

/** @type {Record<string, [Summary["tone"], string]>} */
const UNWELL = {
  starting: ["idle", "This node is starting"],
  syncing: ["idle", "This node is catching up"],
  degraded: ["warn", "This node needs attention"],
  halted: ["bad", "This node has halted"],
  storage_failed: ["bad", "The disk of this node has failed"],
};
const WELL = "This node does its work, and the network can seal what is written.";
/**
 * The titles for a newcomer, by the code of its first reason.
 * @type {Record<string, [Summary["tone"], string]>}
 */
const JOINING = {
  join_waiting: ["idle", "You have asked to join"],
  join_accepted: ["idle", "The members said yes"],
  join_declined: ["warn", "Your request to join was declined"],
  join_expired: ["warn", "Your invitation has expired"],
};
/**
 * The titles for warnings that leave the node healthy, by the code of their reason.
 * @type {Record<string, string>}
 */
const WARNINGS = {
  disk_reserve: "The disk of this node is nearly full",
  records_refused: "Some records are refused",
  space_down: "A key space is down",
  space_stuck: "A key space is stuck",
  space_differs: "A key space differs from other members'",
  space_full: "A key space is full",
  space_nearly_full: "A key space is nearly full",
  archive_failing: "The backup of this node fails",
};
const SIGNS = { good: "M7 12.5l3.5 3.5L17 9", warn: "M12 7v6M12 17v.01", bad: "M8 8l8 8M16 8l-8 8", idle: "M7 12h.01M12 12h.01M17 12h.01" };

/** @param {import("./live.js").Live} live @returns {Summary} */
function summary({ overview, receivedAt, isFresh, error }) {
  if (error) {
    const old = overview ? [`What you see below is from ${when(receivedAt)}. The page keeps trying.`] : [];
    if (error.status !== 0) {
      return { tone: "bad", title: "The node refuses to answer", lines: [error.message, error.action, ...old] };
    }
    const advice = "Check your connection and the power of its machine, then run `hypernode status` there.";
    return { tone: "bad", title: "The node does not answer", lines: [advice, ...old] };
  }
  if (!overview || !isFresh) return { tone: "idle", title: "Asking the node…", lines: ["Waiting for its answer."] };

  const tasks = overview.tasks.map(({ name, restarts, down }) =>
    down === null ? `The task ${name} runs; restarts: ${restarts}` : `The task ${name} is down: ${down}`,
  );
  const lines = [...overview.reasons.map((reason) => reason.text), ...tasks];
  const joining = JOINING[overview.reasons[0]?.code];
  if (joining) return { tone: joining[0], title: joining[1], lines };
  if (overview.health !== "healthy") {
    const [tone, title] = UNWELL[overview.health] ?? UNWELL.degraded;
    return { tone, title, lines };
  }
  const warning = overview.reasons.map((reason) => WARNINGS[reason.code]).find(Boolean);
  if (warning) return { tone: "warn", title: warning, lines };
  if (overview.tasks.some((task) => task.down !== null)) return { tone: "warn", title: "A part of this node is down", lines };
  const unknown = overview.members.filter((member) => member.unknown).map((member) => member.name);
  if (unknown.length > 0) return { tone: "warn", title: `This node gets no answer from ${list(unknown)}`, lines };
  const away = overview.members.filter((member) => member.state === "away").map((member) => member.name);
  if (away.length > 0) {
    const title = `This node is well, but ${list(away)} ${away.length === 1 ? "is" : "are"} away`;
    return { tone: "warn", title, lines: [...lines, "Ask whoever runs a missing node to check its power and connection."] };
  }
  return { tone: "good", title: "All is well", lines: lines.length > 0 ? lines : [WELL] };
}

/**
 * `onlyTrouble` hides "All is well", which would mislead above a monitor that is down.
 * @param {{live: import("./live.js").Live, onlyTrouble: boolean}} props
 */
export function Health({ live, onlyTrouble }) {
  const found = summary(live);
  return onlyTrouble && found.tone === "good" ? null : html`<${Banner} ...${found} />`;
}

/** @param {Summary} props */
export function Banner({ tone, title, lines }) {
  // Only the title is announced: the reasons count seconds, and a screen reader would never stop reading them.
  return html`<section id="health" class=${tone} aria-label="Health">
    <svg viewBox="0 0 24 24" aria-hidden="true"><path d=${SIGNS[tone]} /></svg>
    <div>
      <p class="title" role="status">${title}</p>
      ${lines.map((line) => html`<p class="soft">${sentence(line)}</p>`)}
    </div>
  </section>`;
}
