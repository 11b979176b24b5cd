// A plot of one or two values over time. The pointer and the arrow keys choose the time whose values it shows.

import { moment, when } from "./format.js";
import { Card, caption, html, legend, useState } from "./ui.js";

/** @typedef {{at: number, values: (number | null)[]}} Sample */

/**
 * The smallest round number that is not below a value.
 * @param {number} value @param {number} base 1024 for bytes, else 1000
 */
function ceiling(value, base) {
  if (value <= 0) return 1;
  const unit = base ** Math.max(0, Math.floor(Math.log(value) / Math.log(base)));
  const decade = unit * 10 ** Math.floor(Math.log10(value / unit));
  return Math.min(decade * ([1, 2, 3, 4, 6, 8].find((step) => step * decade >= value) ?? 10), unit * base);
}

/**
 * Splits one line into the parts between its gaps, so that no line is drawn where the node did not run.
 * @param {Sample[]} samples @param {number} line @param {number} step the usual time between samples
 */
function parts(samples, line, step) {
  /** @type {{at: number, value: number}[][]} */
  const found = [];
  let [before, hasGap] = [-Infinity, true];
  for (const { at, values } of samples) {
    hasGap ||= at - before > 1.9 * step;
    before = at;
    const value = values[line];
    if (value === null) continue;
    if (hasGap) found.push([]);
    hasGap = false;
    found[found.length - 1].push({ at, value });
  }
  return found;
}

/**
 * `samples` has at least one entry, the oldest first. `lines` has a name for each of their values.
 * @param {{id: string, title: string, lines: string[], samples: Sample[], step: number, base?: number,
 *   format: (value: number) => string}} props
 */
export function Plot({ id, title, lines, samples, step, base = 1024, format }) {
  const [chosen, choose] = useState(/** @type {number | null} */ (null));
  const last = samples.length - 1;
  const newest = samples.reduce((found, sample, index) => (sample.values[0] === null ? found : index), last);
  const index = Math.min(chosen ?? newest, last);
  const to = samples[last].at;
  const from = Math.min(samples[0].at, to - 6 * step);
  const top = ceiling(Math.max(...samples.flatMap((sample) => sample.values.map((value) => value ?? 0))), base);
  const x = (/** @type {number} */ at) => ((100 * (at - from)) / (to - from)).toFixed(2);
  const y = (/** @type {number} */ value) => (100 - (100 * value) / top).toFixed(2);
  const texts = samples[index].values.map((value) => (value === null ? "none" : format(value)));

  /** @param {PointerEvent & {currentTarget: Element}} event */
  function point(event) {
    const box = event.currentTarget.getBoundingClientRect();
    const at = from + ((event.clientX - box.left) / box.width) * (to - from);
    const distances = samples.map((sample) => Math.abs(sample.at - at));
    choose(distances.indexOf(Math.min(...distances)));
  }
  /** @param {KeyboardEvent} event */
  function press(event) {
    const next = { ArrowLeft: index - 1, ArrowRight: index + 1, Home: 0, End: last }[event.key];
    if (next === undefined) return;
    event.preventDefault();
    choose(Math.max(0, Math.min(next, last)));
  }
  /** @param {number} line */
  const draw = (line) =>
    parts(samples, line, step).map((part) => {
      const path = `M${part.map(({ at, value }) => `${x(at)} ${y(value)}`).join("L")}h0`;
      return html`<path class="area" d="${path}V100H${x(part[0].at)}z" /><path class="curve" d=${path} />`;
    });

  return html`<${Card} id=${id} title=${title} aside=${chosen !== null && when(samples[index].at)}>
    <p class="values soft small">${lines.map((name, line) => html`<span class="line-${line}"><b>${texts[line]}</b> ${name}</span>`)}</p>
    <div class="plot" tabindex="0" role="slider" aria-label="${title} over time" aria-valuemin="0" aria-valuemax=${last}
      aria-valuenow=${index} aria-valuetext="${moment(samples[index].at)}: ${lines.map((name, line) => `${texts[line]} ${name}`).join(", ")}"
      onPointerMove=${point} onPointerLeave=${() => choose(null)} onKeyDown=${press} onBlur=${() => choose(null)}>
      ${caption(format(top))}
      <svg viewBox="0 0 100 100" preserveAspectRatio="none" aria-hidden="true">
        <path class="grid" d="M0 0h100M0 50h100M0 100h100" />
        ${lines.map((_, line) => html`<g class="line-${line}">${draw(line)}</g>`)}
        ${chosen !== null && html`<path class="cursor" d="M${x(samples[index].at)} 0v100" />`}
      </svg>
    </div>
    ${legend(when(from), when(to))}
  <//>`;
}
