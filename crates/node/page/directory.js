// The members of a public network: a list to search and sort, in which the owner chooses whom to get alerts about.

import { ask } from "./api.js";
import { byName, count, duration, number, percent } from "./format.js";
import { useOverview, usePolled } from "./live.js";
import { Field } from "./tools.js";
import { Card, Problem, html, useRef, useState } from "./ui.js";

/** @import { Listed, Membership } from "./types.js" */
/** @typedef {Omit<Listed, "state"> & {state: keyof typeof STATES, name: string, isOwn: boolean, isLeaving: boolean}} Row */

const PAGE_ROWS = 25;
/** The words for each state, in the order in which states are sorted. */
const STATES = { away: "away", unknown: "unknown", new: "never seen", void: "excluded", up: "up" };
/** @param {Row} row */
const stateRank = (row) => Object.keys(STATES).indexOf(row.state);

/** Rows that an order does not tell apart go by name. @type {Record<string, (a: Row, b: Row) => number>} */
const ORDERS = {
  Name: (a, b) => Number(b.isOwn) - Number(a.isOwn),
  State: (a, b) => stateRank(a) - stateRank(b),
  Weight: (a, b) => b.weight - a.weight,
  Presence: (a, b) => (b.present ?? -1) - (a.present ?? -1),
  Blocks: (a, b) => (b.blocks ?? 0) - (a.blocks ?? 0),
};
/** @type {Record<string, (row: Row) => boolean>} */
const FILTERS = {
  All: () => true,
  Followed: (it) => it.followed,
  Voters: (it) => it.votes,
  "Not up": (it) => it.state !== "up",
};

/** @param {Membership} membership @returns {Row[]} */
function toRows({ members, leaving, own, reach }) {
  const unknown = new Set(reach.unknown);
  return [...members, ...leaving].map((member, index) => {
    const { name, address, shown_as } = member;
    const state = member.state === "away" && unknown.has(name ?? address) ? "unknown" : member.state;
    return { ...member, state, name: shown_as, isOwn: address === own, isLeaving: index >= members.length };
  });
}

/** @param {Row} row @param {string} search */
function matches({ name, address, owner, reward, registered_ip }, search) {
  const text = [name, address, owner, reward, registered_ip].join(" ").toLowerCase();
  return search
    .toLowerCase()
    .split(/\s+/)
    .every((word) => text.includes(word));
}

/** @param {{row: Row, onFollow: (() => void) | false}} props */
function Member({ row, onFollow }) {
  const { name, state, since, present } = row;
  const { time } = useOverview();
  const absence = state === "away" && since !== null && ` for ${duration(time - since * 1000)}`;
  const record =
    state === "new" || present === null ? [] : [`${percent(present)} present`, count(row.blocks ?? 0, "block")];
  const tags = [
    row.isOwn && "yours",
    row.isLeaving && "not registered",
    !row.votes && state !== "new" && "no vote",
    row.followed && !onFollow && "followed",
  ];
  const facts = Object.entries({
    Address: row.address,
    [row.owner?.includes(":") ? "Collateral" : "Owner"]: row.owner,
    "Rewards to": row.reward,
    IP: row.registered_ip,
  });
  return html`<li class="item" data-address=${row.address}>
    <details>
      <summary>
        <b>${name}</b> ${tags.map((it) => it && html`<span class="tag">${it}</span> `)}
        <span class="state ${state}">${STATES[state]}${absence}</span>
        <span class="record soft small">${[`weight ${row.weight}`, ...record].join(" · ")}</span>
      </summary>
      <dl class="small">${facts.map(([label, value]) => value && html`<dt>${label}</dt><dd><code>${value}</code></dd>`)}</dl>
    </details>
    ${onFollow && html`<button aria-label="Follow ${name}" aria-pressed=${row.followed} onClick=${onFollow}>${row.followed && "✓ "}Follow</button>`}
  </li>`;
}

/** The names and addresses that the owner follows. `change` takes some of them away, and adds others. */
function useFollowing() {
  const [error, setError] = useState(null);
  const { answer: settings, refresh, refreshes: changes } = usePolled("v1/settings", 20);
  // The node takes the whole list, so a change must wait for the one before it.
  const queue = useRef(Promise.resolve());
  /** @param {string[]} removed @param {string[]} added */
  function change(removed, added) {
    queue.current = queue.current
      .then(() => ask("v1/settings"))
      .then((/** @type {{follow: string[]}} */ { follow }) =>
        ask("v1/settings", { follow: [...follow.filter((it) => !removed.includes(it)), ...added] }),
      )
      .then(() => setError(null), setError)
      .then(refresh);
  }
  const canChange = useOverview().canWrite && settings?.configured.includes("follow") === false;
  return { settings, canChange, change, changes, error };
}

export function Directory() {
  const { member_count } = useOverview();
  const [view, setView] = useState({ search: "", filter: "All", order: "Name", limit: PAGE_ROWS });
  const { settings, canChange, change, changes, error: unsaved } = useFollowing();
  const { answer, error } = usePolled("v1/members", 20, member_count, changes);
  const all = answer ? toRows(answer) : [];
  const found = all
    .filter((it) => FILTERS[view.filter](it) && matches(it, view.search))
    .sort((a, b) => ORDERS[view.order](a, b) || byName(a, b));
  /** @type {string[]} */
  const followed = (answer && settings?.follow) ?? [];
  const gone = followed.filter((it) => !all.some((row) => row.name === it || row.address === it));
  const choose = (/** @type {{target: HTMLInputElement}} */ { target }) =>
    setView((old) => ({ ...old, [target.name]: target.value, limit: PAGE_ROWS }));
  /** @param {string} label @param {string} name @param {object} choices */
  const select = (label, name, choices) =>
    html`<label>${label}<select name=${name} onChange=${choose}>${Object.keys(choices).map((it) => html`<option value=${it}>${it}</option>`)}</select></label>`;
  /** @param {Row} row */
  function member(row) {
    const { name, address } = row;
    const toggle = () => change([name, address], row.followed ? [] : [address]);
    return html`<${Member} key=${address} row=${row} onFollow=${canChange && !row.isOwn && toggle} />`;
  }
  const aside = answer && `${number(all.filter((it) => it.state === "up").length)} of ${number(all.length)} up`;
  return html`<${Card} id="directory" title="Members" aside=${aside}>
    <p class="soft small">
      You get alerts only about your own board, and about the members that you follow.
      ${settings?.configured.includes("follow") && " Those are fixed in the board's configuration."}
      ${settings?.contact === null && html` <a href="#/settings/alerts">Set up alerts first.</a>`}
    </p>
    <div class="filters" role="search">
      <${Field} type="search" name="search" label="Search" placeholder="Address, owner or IP" onInput=${choose} />
      ${select("Show", "filter", FILTERS)}${select("Sort by", "order", ORDERS)}
    </div>
    <${Problem} error=${unsaved ?? error} />
    <p class="soft small" id="found" role="status">
      ${answer && (found.length === 0 ? "No member matches." : `${count(found.length, "member")}. Presence and blocks are those of the last 30 days.`)}
    </p>
    <ul class="rows">${found.slice(0, view.limit).map(member)}</ul>
    ${found.length > view.limit && html`<button id="more" onClick=${() => setView({ ...view, limit: view.limit * 3 })}>Show more</button>`}
    ${canChange && gone.length > 0 && html`<button id="forget" onClick=${() => change(gone, [])}>Stop following ${count(gone.length, "former member")}</button>`}
  <//>`;
}
