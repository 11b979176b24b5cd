// The plots of this node: what each one shows, and for which time.

import { bytes, count, delay, duration, number, percent } from "./format.js";
import { usePolled } from "./live.js";
import { Plot } from "./plot.js";
import { html, useState } from "./ui.js";

/** @import { Row, Status } from "./types.js" */
/** @typedef {(rows: Row[]) => number | null} Measure one value for the rows of one step */

const HOUR_MS = 3600_000;
/** `step` is the time that one point of a plot stands for. */
const RANGES = [
  { name: "Hour", hours: 1, step: 10_000 },
  { name: "Day", hours: 24, step: HOUR_MS },
  { name: "Week", hours: 7 * 24, step: HOUR_MS },
  { name: "Month", hours: 30 * 24, step: 4 * HOUR_MS },
  { name: "Year", hours: 366 * 24, step: 24 * HOUR_MS },
];

/** @param {Row[]} rows @param {keyof Row} key */
function sum(rows, key) {
  return rows.reduce((total, row) => total + (row[key] ?? 0), 0);
}

/** @param {keyof Row} key @returns {Measure} */
function perSecond(key) {
  return (rows) => (sum(rows, "seconds") > 0 ? sum(rows, key) / sum(rows, "seconds") : null);
}

/** @param {keyof Row} key @returns {Measure} */
function newest(key) {
  return (rows) => rows[rows.length - 1][key];
}

/** @type {Measure} */
function sealDelay(rows) {
  const timed = rows.filter((row) => row.seal_delay_ms !== null && row.seals > 0);
  const total = timed.reduce((ms, row) => ms + (row.seal_delay_ms ?? 0) * row.seals, 0);
  return timed.length > 0 ? total / sum(timed, "seals") : null;
}

const rate = (/** @type {number} */ value) => `${bytes(value)}/s`;
const load = (/** @type {number} */ msPerSecond) => `${Number((msPerSecond / 10).toFixed(2))} %`;

/** @type {{id: string, title: string, format: (value: number) => string, base?: number, lines: Record<string, Measure>}[]} */
const PLOTS = [
  { id: "cpu", title: "CPU", format: load, base: 1000, lines: { "of one core": perSecond("cpu_ms") } },
  { id: "memory", title: "Memory", format: bytes, lines: { "in use": newest("memory_bytes") } },
  { id: "delay", title: "Seal delay", format: delay, base: 1000, lines: { "after the last slot": sealDelay } },
  {
    id: "traffic",
    title: "Traffic",
    format: rate,
    lines: { in: perSecond("received_bytes"), out: perSecond("sent_bytes") },
  },
  { id: "written", title: "Bytes written", format: rate, lines: { "to the disk": perSecond("written_bytes") } },
  { id: "database", title: "Database", format: bytes, lines: { "in use": newest("database_bytes") } },
  { id: "disk", title: "Disk", format: bytes, lines: { free: newest("disk_free_bytes") } },
];

/** @param {Row[]} rows @param {number} step */
function grouped(rows, step) {
  /** @type {Row[][]} */
  const groups = [];
  for (const row of rows) {
    const group = groups.at(-1);
    if (group && row.at - group[0].at < 0.9 * step) group.push(row);
    else groups.push([row]);
  }
  return groups;
}

/** @param {string[]} entry */
const figure = ([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`;

/** @param {{rows: Row[]}} props */
function Totals({ rows }) {
  const seconds = sum(rows, "seconds");
  const totals = [
    ["Ran for", duration(seconds * 1000)],
    ["Healthy", percent(sum(rows, "healthy_seconds") / Math.max(seconds, 1))],
    ["Forged in", count(sum(rows, "forged"), "slot")],
    ["Missed", count(sum(rows, "missed"), "slot")],
    ["Rounds sealed", number(sum(rows, "seals"))],
    ["Wrote", bytes(sum(rows, "written_bytes"))],
  ];
  return html`<dl class="card totals">${totals.map(figure)}</dl>`;
}

function Database() {
  /** @type {Required<Status> | null} */
  const status = usePolled("v1/status", 10).answer;
  if (!status?.disk || !status.kept) return null;
  const { disk, kept } = status;
  const growth = disk.growth_bytes_per_day;
  const facts = [
    [disk.limit === "map" ? "Left in the map" : "Room to grow", bytes(disk.room_bytes)],
    ["Growth in a day", growth === null ? "not known yet" : bytes(growth)],
    ["Full in", disk.full_at === null ? "–" : duration(disk.full_at - status.time)],
    ["Blocks", kept.first_height > 1 ? `from ${number(kept.first_height)} on` : "all"],
    ["Keeps", kept.keep_ms === null ? (disk.will_prune ? "all that fits" : "all") : duration(kept.keep_ms)],
  ];
  return html`<dl id="storage" class="card totals">${facts.map(figure)}</dl>`;
}

export function History() {
  const [range, setRange] = useState(RANGES[0]);
  const isRecent = range === RANGES[0];
  const { answer, problem } = usePolled(`v1/history?hours=${range.hours}`, isRecent ? 10 : 300);
  /** @type {Row[]} */
  const rows = (isRecent ? answer?.recent : answer?.hours) ?? [];
  // Many points of ten seconds make a restless line.
  const step = isRecent && rows.length > 90 ? 60_000 : range.step;
  const ran = rows.filter((it) => it.seconds);
  const groups = grouped(ran, step);
  const plots = PLOTS.map(({ lines, ...plot }) => {
    const measures = Object.values(lines);
    const samples = groups.map((group) => ({ at: group[0].at, values: measures.map((measure) => measure(group)) }));
    return html`<${Plot} ...${plot} lines=${Object.keys(lines)} ...${{ samples, step }} />`;
  });
  return html`
    <div class="switch ranges" role="group" aria-label="Time that the plots show">
      ${RANGES.map((it) => html`<button aria-pressed=${it === range} onClick=${() => setRange(it)}>${it.name}</button>`)}
    </div>
    ${problem}
    ${answer && rows.length === 0 && html`<p class="card soft">The board has no figures for this time yet.</p>`}
    ${ran.length > 0 && html`<div class="plots">${plots}<${Totals} rows=${rows} /><${Database} /></div>`}
  `;
}
