// The moving picture. This node is in the middle, because it sees only what it sends and receives itself.

import { byName, shorten } from "./format.js";
import { POLL_MS, useOverview } from "./live.js";
import { html, useEffect, useRef, useState } from "./ui.js";

/** @import { Traffic } from "./types.js" */
/** @typedef {{x: number, y: number}} Point */

const MIDDLE = { x: 0, y: 0 };
const FLIGHT_MS = 900;
/** Votes follow each other within milliseconds. On one line they start this far apart, so that each can be seen. */
const GAP_MS = 130;
const FLYING_MAX = 150;
/** With more members around the middle, their names would overlap. */
const NAMED_MAX = 10;
const SHAPES = {
  block: "M-5-5h10v10h-10z",
  vote: "M-3 0a3 3 0 1 0 6 0a3 3 0 1 0-6 0",
  seal: "M0-6.5 6.5 0 0 6.5-6.5 0z",
};

/** @param {number} index @param {number} total @returns {Point} */
function place(index, total) {
  const angle = (2 * Math.PI * (index + (total % 2 ? 0 : 0.5))) / total;
  return { x: 150 * Math.sin(angle), y: -88 * Math.cos(angle) };
}

/**
 * Plays the traffic since the last poll, in its order, and so about one poll late.
 * @param {Element} layer @param {Traffic[]} traffic @param {Map<string, Point>} places @param {number} now
 */
function play(layer, traffic, places, now) {
  /** @type {Map<string, number>} */
  const nextStart = new Map();
  for (const { at, kind, from, to } of traffic) {
    const [start, end] = [places.get(from), places.get(to)];
    const line = `${from} ${to}`;
    const delay = Math.max(at - now + POLL_MS, nextStart.get(line) ?? 0);
    if (!start || !end || delay > 2 * POLL_MS || layer.childElementCount >= FLYING_MAX) continue;
    nextStart.set(line, delay + GAP_MS);
    const shape = layer.appendChild(document.createElementNS("http://www.w3.org/2000/svg", "path"));
    shape.setAttribute("d", SHAPES[kind]);
    shape.setAttribute("class", kind);
    const frames = [start, end].map(({ x, y }) => ({ transform: `translate(${x}px, ${y}px)`, opacity: 1 }));
    shape.animate(frames, { delay, duration: FLIGHT_MS, easing: "ease-in-out" }).onfinish = () => shape.remove();
  }
}

export function Picture() {
  const { round, time, members, name, signers, slot_ms, traffic } = useOverview();
  const [isStill, setStill] = useState(() => matchMedia("(prefers-reduced-motion: reduce)").matches);
  const layer = useRef();
  const ownName = members.find((member) => member.own)?.name ?? name;
  const others = members.filter((member) => !member.own).sort(byName);
  const around = others.map((member, index) => ({ member, at: place(index, others.length) }));
  useEffect(() => {
    const places = new Map(around.map(({ member, at }) => [member.name, at])).set(ownName, MIDDLE);
    if (layer.current && !isStill) play(layer.current, traffic, places, time);
  }, [time]);

  const juror = round?.slots.find((slot) => slot.starts_at <= time && time < slot.starts_at + slot_ms)?.juror;
  const isNamed = others.length <= NAMED_MAX;
  /** @param {string} name @param {Point} at @param {string} marks @param {number} radius */
  function disc(name, at, marks, radius) {
    // All addresses of a network begin with the same letter.
    const initials = /[A-Z]/.test(name) ? name.slice(1, 3) : (name.match(/\d{1,2}$/)?.[0] ?? name[0].toUpperCase());
    const hasSigned = round?.final && signers.includes(name);
    const labels = html`<text class="initials" dy="0.35em">${initials}</text>
      <text class="name" y=${at.y < -1 ? -radius - 10 : radius + 19}>${shorten(name, 14)}</text>
      ${hasSigned && html`<path class="seal" d=${SHAPES.seal} transform="translate(${radius * 0.75} ${radius * -0.75}) scale(0.85)" />`}`;
    return html`<g key=${name} class="disc ${marks} ${name === juror ? "juror" : ""}"
      transform="translate(${at.x} ${at.y})">
      <title>${name}</title>
      <circle class="halo" r=${radius * 1.4} />
      <circle class="body" r=${radius} />
      ${(isNamed || at === MIDDLE) && labels}
    </g>`;
  }
  const connected = others.filter((member) => member.connected).length;
  return html`<figure id="picture">
    <svg viewBox="-200 -132 400 264" role="img"
      aria-label="This node is connected to ${connected} of ${others.length} other members">
      <ellipse class="orbit" rx="150" ry="88" />
      <g>${around.map(({ member, at }) => member.connected && html`<line x2=${at.x} y2=${at.y} />`)}</g>
      <g class="traffic" ref=${layer} />
      <g>${around.map(({ member, at }) => disc(member.name, at, member.unknown || (member.silent && member.state === "up") ? "new" : member.state, isNamed ? 16 : Math.min(12, 250 / others.length)))}</g>
      ${disc(ownName, MIDDLE, "own", 20)}
    </svg>
    <figcaption class="fields soft small">
      ${Object.entries(SHAPES).map(
        ([kind, shape]) =>
          html`<span><svg viewBox="-7 -7 14 14" aria-hidden="true"><path class=${kind} d=${shape} /></svg>${kind}</span>`,
      )}
      <button class="quiet" onClick=${() => setStill(!isStill)}>${isStill ? "Show traffic" : "Pause traffic"}</button>
    </figcaption>
  </figure>`;
}
