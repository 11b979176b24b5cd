// The frame of the page: its header, and the view that the address names after `#`.

import { logOut, session, takeTokenFromAddress } from "./api.js";
import { Chain } from "./chain.js";
import { Decisions } from "./decisions.js";
import { number } from "./format.js";
import { Health } from "./health.js";
import { History } from "./history.js";
import { Invite } from "./invite.js";
import { Store } from "./keys.js";
import { useOverview } from "./live.js";
import { Members } from "./members.js";
import { Monitors } from "./monitors.js";
import { Picture } from "./picture.js";
import { Records } from "./records.js";
import { Round } from "./round.js";
import { Card, LogIn, html, render, useEffect, useLayoutEffect, useRef } from "./ui.js";

/** @import { Overview } from "./types.js" */

const TABS = [
  ["", "Overview"],
  ["monitors", "Monitors"],
  ["node", "This node"],
  ["chain", "Chain"],
  ["keys", "Keys"],
];

/** @param {{route: string, token: string | null}} props */
function Page({ route, token }) {
  const live = useOverview(token);
  const [first, ...rest] = route.split("/");
  const tab = TABS.some(([id]) => id === first) ? first : "";
  // After logging out, the last overview still names the access of the old token.
  const overview = live.overview && { ...live.overview, access: token ? live.overview.access : "none" };
  // A node whose disk has failed cannot look up its name.
  const name = overview?.name || "hypernode";
  const title = overview ? `${name} on ${overview.network}` : name;
  useEffect(() => {
    document.title = title;
  }, [title]);

  // A link that was followed is gone with its view, so the keyboard goes on from the new view.
  const view = useRef(/** @type {HTMLElement | null} */ (null));
  const shown = useRef(route);
  useLayoutEffect(() => {
    if (shown.current === route) return;
    shown.current = route;
    view.current?.focus({ preventScroll: true });
    scrollTo(0, 0);
  }, [route]);

  return html`
    <header class="top">
      <h1>
        <img src="page/icon.svg" alt="" width="28" height="28" />
        <span>${name} ${overview && html`<span class="soft">on ${overview.network}</span>`}</span>
      </h1>
      <nav class="switch" aria-label="Views">
        ${TABS.map(([id, text]) => html`<a href="#/${id}" aria-current=${id === tab ? "page" : null}>${text}</a>`)}
      </nav>
      ${token && html`<button id="logout" class="quiet" onClick=${logOut}>Log out</button>`}
    </header>
    <main>
      <${Health} live=${live} onlyTrouble=${tab === "monitors"} />
      ${session.isRevoked &&
      html`<p class="note warn" id="revoked" role="alert">
        You are logged out, because the node does not accept your token. <code>hypernode page</code> prints a new link.
      </p>`}
      <div class="view ${live.error ? "old" : ""}" tabindex="-1" ref=${view}>
        ${overview && html`<${View} tab=${tab} route=${rest} overview=${overview} isFresh=${live.isFresh} />`}
      </div>
    </main>
    ${overview && html`<footer>hypernode ${overview.version}${overview.access === "read" && " · your token can only read"}</footer>`}
  `;
}

/** @param {{tab: string, route: string[], overview: Overview, isFresh: boolean}} props */
function View({ tab, route, overview, isFresh }) {
  const canRead = overview.access !== "none";
  if (tab === "monitors") return html`<${Monitors} overview=${overview} route=${route} />`;
  if (tab === "node") return canRead ? html`<${History} overview=${overview} />` : html`<${LogIn} what="the plots" />`;
  if (tab === "keys") return canRead ? html`<${Store} overview=${overview} />` : html`<${LogIn} what="the keys" />`;
  if (tab === "chain") {
    return canRead ? html`<${Chain} overview=${overview} route=${route} />` : html`<${LogIn} what="blocks and seals" />`;
  }
  const { members, round } = overview;
  return html`<div class="columns">
    <div>
      ${members.length > 0 &&
      html`<${Card} id="now" title=${round ? `Round ${number(round.round)}` : "Before the first round"}>
        <${Picture} overview=${overview} />
        ${round && html`<${Round} overview=${overview} round=${round} isFresh=${isFresh} />`}
      <//>`}
      ${canRead && html`<${Records} overview=${overview} />`}
    </div>
    <div>
      <${Members} overview=${overview} />
      ${canRead ? html`<${Decisions} overview=${overview} />` : html`<${LogIn} what="records and decisions" />`}
      ${overview.access === "write" && html`<${Invite} />`}
    </div>
  </div>`;
}

function draw() {
  const root = /** @type {HTMLElement} */ (document.getElementById("page"));
  render(html`<${Page} route=${location.hash.slice("#/".length)} token=${session.token} />`, root);
}

function followAddress() {
  takeTokenFromAddress();
  draw();
}

session.onChange = draw;
addEventListener("hashchange", followAddress);
followAddress();
