// The frame of the page: its header, its tabs, and the view that the address names after `#`.

import { adoptTimeZone } from "./alerts.js";
import { session, takeTokenFromAddress } from "./api.js";
import { Chain } from "./chain.js";
import { Changing } from "./change.js";
import { Directory } from "./directory.js";
import { Guide } from "./guide.js";
import { Health, Unfetched } from "./health.js";
import { History } from "./history.js";
import { Home } from "./home.js";
import { OverviewContext, useLive, useOverview } from "./live.js";
import { ClaimByLink, LogIn } from "./login.js";
import { MaintainerScreen } from "./maintainer.js";
import { MasternodeHome } from "./masternode.js";
import { NetworkState } from "./network-state.js";
import { Records } from "./records.js";
import { RoundCard } from "./round.js";
import { SCREENS } from "./screens.js";
import { Settings } from "./settings.js";
import { Stamp } from "./stamp.js";
import { Header, Icon, Main, html, renderPage, useEffect } from "./ui.js";

/** @import { Overview } from "./types.js" */
/** @typedef {{title: string, icon: string, views: Record<string, string>}} Tab `views` has the title for each address */
/** @typedef {{tab: Tab, view: string, route: string[], live: import("./live.js").Live}} Place */

const OLD_LINK = "That link no longer works, so this page goes on with your earlier login.";

/** @param {typeof SCREENS} screens */
const titles = (screens) => Object.fromEntries(screens.map((it) => [it.id, it.title]));
const WIDE_SCREENS = SCREENS.filter((it) => it.icon);
const WIDE_VIEWS = ["home", "maintainer", "node", "settings", ...WIDE_SCREENS.map((screen) => screen.id)];

/** @type {Tab[]} */
const OWN_TABS = [
  { title: "Home", icon: "M3 11l9-8 9 8M5 9.5V20h5v-6h4v6h5V9.5", views: { home: "Home" } },
  {
    title: "Data",
    icon: "M6 3h8l5 5v13H6zM14 3v5h5M9 13h7M9 17h7",
    views: { records: "Records", stamp: "Files", ...titles(SCREENS.filter((it) => !it.icon)) },
  },
  {
    title: "Network",
    icon: "M12 7v6l-6 4M12 13l6 4M10 3h4v4h-4zM2 17h4v4H2zM18 17h4v4h-4z",
    views: { round: "Round", chain: "Chain", node: "This board" },
  },
  { title: "Settings", icon: "M3 6h18M3 12h18M3 18h18M8 3.5v5M16 9.5v5M10 15.5v5", views: { settings: "Settings" } },
];
const [HOME, DATA, NETWORK, SETTINGS] = OWN_TABS;
const ADDED_TABS = WIDE_SCREENS.map((it) => ({ title: it.title, icon: it.icon ?? "", views: titles([it]) }));
const TABS = [HOME, ...ADDED_TABS, DATA, NETWORK, SETTINGS];
/** @type {Tab[]} */
const PUBLIC_TABS = [
  { ...HOME, title: "My node", views: { home: "Home", change: "Change" } },
  { ...NETWORK, views: { network: "State", members: "Members", ...NETWORK.views } },
  SETTINGS,
];
/** @type {Tab} */
const MAINTAINER = { title: "Coin", icon: "M5 20v-7M12 20V4M19 20V9", views: { maintainer: "Coin" } };
/** A holder needs none of these, so the tab is there only while one is open. The settings link to it. */
const TOOLS = { ...DATA, title: "Tools", views: { ...DATA.views, ...titles(WIDE_SCREENS) } };

/** @param {Overview | null} overview @param {string} view that the address names */
function chooseTabs(overview, view) {
  const tabs = overview?.is_reader ? [PUBLIC_TABS[0], MAINTAINER, ...PUBLIC_TABS.slice(1)] : PUBLIC_TABS;
  if (overview?.public) return Object.hasOwn(TOOLS.views, view) ? [...tabs, TOOLS] : tabs;
  // Whoever starts a devnet has come to see the rounds.
  return overview?.network === "devnet" ? [NETWORK, ...TABS.filter((tab) => tab !== NETWORK)] : TABS;
}

/** The views that need a login. @type {Record<string, Function>} */
const PRIVATE_VIEWS = {
  network: NetworkState,
  maintainer: MaintainerScreen,
  change: Guide,
  members: Directory,
  records: Records,
  stamp: Stamp,
  chain: Chain,
  node: History,
  settings: Settings,
  ...Object.fromEntries(SCREENS.map((it) => [it.id, it.View])),
};

/** @param {Tab} tab */
const firstView = (tab) => Object.keys(tab.views)[0];

function Footer() {
  const { version, access, has_public_list } = useOverview();
  const list = has_public_list && html` · <a href="masternodes">Public list</a>`;
  return html`<footer>hypernode ${version}${access === "read" && " · this login can only look"}${list}</footer>`;
}

/** @param {Place} props */
function Content(props) {
  const { view, live } = props;
  const { overview, error } = live;
  if (overview && view === "home")
    return html`<${overview.public ? MasternodeHome : Home} key=${overview.network} ...${{ live, overview }} />`;

  // Between the two transactions of a change, the node's own advice would be to switch the board off.
  const isGuided = view === "change" && overview && !error;
  // The maintainer's screen has a headline of its own, which covers the node's health.
  const hasOwnHeadline = view === "maintainer" && overview?.access !== "none" && !error;
  const health = html`<${Health} live=${live} onlyTrouble=${view !== "round" || overview?.public} />`;
  return [!isGuided && !hasOwnHeadline && health, overview && html`<${View} ...${props} />`];
}

/** @param {{route: string, token: string | null}} props */
function Page({ route, token }) {
  const received = useLive(token);
  // After logging out, the last overview still names the access of the old token.
  const overview = received.overview && { ...received.overview, access: token ? received.overview.access : "none" };
  // So it does after a link has replaced the token, perhaps by one that can only look.
  if (overview?.access === "write" && received.token !== token) overview.access = "read";
  const live = { ...received, overview };
  const canWrite = overview?.access === "write";
  const [first, ...rest] = route.split("/");
  const tabs = chooseTabs(overview, first);
  const named = tabs.find((it) => Object.hasOwn(it.views, first));
  const [tab, view] = named ? [named, first] : [tabs[0], firstView(tabs[0])];
  // A board that is not a member, or whose disk has failed, has no name.
  const name =
    (overview?.public && overview.board_name) || (overview?.members.find((it) => it.own)?.name ?? "hypernode");
  const title = overview ? `${name} on ${overview.network}` : name;
  useEffect(() => {
    document.title = title;
  }, [title]);
  useEffect(() => void (canWrite && adoptTimeZone()), [canWrite]);

  const network = overview && html`<span class="soft">on ${overview.network}</span>`;
  const links = tabs.map(
    (target) => html`<a href="#/${firstView(target)}" aria-current=${target === tab ? "page" : null}>
      <${Icon} path=${target.icon} />${target.title}
    </a>`,
  );
  return html`<${OverviewContext.Provider} value=${{ ...overview, canWrite }}>
    <${Header} title=${html`<span class="clipped">${name} ${network}</span>`}>
      ${overview && html`<nav class="tabs" aria-label="Views">${links}</nav>`}
    <//>
    <${Main} view="${route} ${token !== null}" isNarrow=${!WIDE_VIEWS.includes(view)}>
      ${session.isRevoked && html`<p class="note warn" id="revoked" role="alert">Your login has ended. Please log in again.</p>`}
      ${session.linkState === "refused" && html`<p class="note warn" id="old-link" role="alert">${OLD_LINK}</p>`}
      ${!live.error && html`<${Unfetched} />`}
      ${canWrite && view === "home" && html`<${ClaimByLink} />`}
      ${overview && view === "home" && !live.error && html`<${Changing} />`}
      <${Content} ...${{ tab, view, live }} route=${rest} />
    <//>
    ${overview && html`<${Footer} />`}
  <//>`;
}

/** @param {Place} props */
function View({ tab, view, route, live }) {
  const { access } = useOverview();
  const views = Object.entries(tab.views);
  const Shown = view === "round" ? RoundCard : access === "none" ? LogIn : PRIVATE_VIEWS[view];
  const links = html`<nav class="switch" aria-label=${tab.title}>
    ${views.map(([id, text]) => html`<a href="#/${id}" aria-current=${id === view ? "page" : null}>${text}</a>`)}
  </nav>`;
  return html`<div class="view ${live.error ? "old" : ""}">
    ${views.length > 1 && view !== "change" && links}
    <${Shown} route=${route} isFresh=${live.isFresh} live=${live} />
    ${Shown === LogIn && SCREENS.find((it) => it.id === view)?.GuestNote?.()}
  </div>`;
}

function draw() {
  renderPage(html`<${Page} route=${location.hash.slice("#/".length)} token=${session.token} />`);
}

function followAddress() {
  if (session.linkState === "refused") session.linkState = null;
  takeTokenFromAddress(true);
  draw();
}

session.onChange = draw;
addEventListener("hashchange", followAddress);
followAddress();
