// The first screen in states that a real network reaches slowly or never. A stand-in for the node gives the answers.
// `docs/pictures/page.png` is the picture `well-1280-light.png`, and `page-public.png` is `holder-well-1280-light.png`.

const assert = require("node:assert/strict");
const { checkPublicState, publicStates } = require("./public-states.cjs");
const { LONG_NAME, StandIn, monitor, village } = require("./stand-in.cjs");
const { inBrowser } = require("./tab.cjs");

const [NOW, HOUR] = [Date.now(), 3600_000];

/** @param {ReturnType<typeof monitor>} full */
function withoutTarget({ name, member, state, down_since, days, incidents }) {
  return { name, member, state, down_since, days, incidents };
}

/**
 * The kinds and titles that the stand-in gives to its reasons.
 * @type {Record<string, [string, string]>}
 */
const WORDS = {
  join_waiting: ["joining", "You have asked to join"],
  join_accepted: ["joining", "The members said yes"],
  join_declined: ["rejected", "Your request to join was declined"],
  no_peers: ["warning", "This board reaches no other home"],
  halted: ["task", "This board has halted"],
  port_closed: ["tip", "Your router lets no friend in"],
  disk_fills: ["task", "The disk is full within a month"],
};

/** @param {string} health @param {string} code */
function reason(health, code) {
  const [kind, title] = WORDS[code];
  return {
    health,
    code,
    kind,
    title,
    advice: "The advice for the owner.",
    link: null,
    text: "the node's own words; see `hypernode status`",
  };
}

/** @param {string} health @param {string} code @param {object} [admission] */
function troubled(health, code, admission) {
  const node = village();
  Object.assign(node.overview, { health, reasons: [reason(health, code)] });
  node["v1/status"].admission = admission && {
    yes: ["ben"],
    no: [],
    waits_for: [],
    needed: 0,
    expected_at: null,
    ...admission,
  };
  return node;
}

/** @param {string} path @param {object} change */
function changed(path, change, node = village()) {
  Object.assign(node[path], change);
  return node;
}

function alone() {
  const node = changed("v1/monitors", { monitors: [] }, village(["anna"]));
  node["v1/backup"].made_at = null;
  return node;
}

function crowded() {
  const node = changed(
    "v1/monitors",
    { monitors: Array.from({ length: 43 }, (_, it) => monitor(it)) },
    village(["anna", "ben", "dora", LONG_NAME]),
  );
  Object.assign(node.overview.members[3], { state: "away", since: (NOW - HOUR) / 1000 });
  node.overview.network = "the-friends-of-the-old-school-yard";
  node.overview.reasons = ["port_closed", "disk_fills"].map((code) => reason("healthy", code));
  node["v1/status"].alerts.contact = null;
  node["v1/update"].waiting = { version: "9.0.1", can_allow: true };
  node["v1/members"].requests = [
    { name: `${LONG_NAME}2`, public_key: "c9".repeat(32), invited_by: "ben", voted: false },
  ];
  node["v1/members"].decisions = [
    { kind: "drop", subject: "dora", yes: ["dora"], percent: 25, needed: 67, voted: false, decision: {} },
  ];
  node["v1/monitors/x"] = monitor(3);
  node["overview/monitors"] = { network: node.overview.network, monitors: [0, 3, 5].map(monitor).map(withoutTarget) };
  return node;
}

function withoutVote() {
  const node = village(["anna", "ben"]);
  node["v1/members"].members[0].votes = false;
  node["v1/members"].requests = [{ name: "max", public_key: "c9".repeat(32), invited_by: "ben", voted: false }];
  return node;
}

const guest = (/** @type {object} */ login) => changed("overview", { access: "none" }, changed("login", login));

/** A board without a node, which serves the setup page. @param {object | null} progress */
const emptyBoard = (progress) => ({ setup: { progress }, login: { has_password: false, claim_seconds_left: 3000 } });

/**
 * Each state has the node's answers, the address, and what the page must say there.
 * @type {Record<string, [any, string, ...string[]]>}
 */
const STATES = {
  ...publicStates(village),
  well: [village(), "", "All is well", "4 homes and 3 monitors are up"],
  alone: [alone(), "", "Next steps", "1 of 4 done"],
  crowded: [
    crowded(),
    "",
    "2 of your monitors are down",
    "4 open",
    "dora wants to leave",
    "Version 9.0.1",
    "All 40 monitors",
  ],
  "crowded-list": [crowded(), "#/monitors", "2 down · 1 unknown · 36 up · 1 paused"],
  "crowded-monitor": [crowded(), "#/monitors/anna/x", "Down since"],
  "crowded-status": [crowded(), "status", "1 service is down"],
  "no-vote": [withoutVote(), "", "You have no vote. It is up to ben."],
  guest: [guest({}), "", "The network is well", "Forgot the password?"],
  claim: [guest({ claim_seconds_left: 3000 }), "#/settings", "Choose a password", "50 min"],
  waiting: [
    troubled("starting", "join_waiting", { waits_for: ["cleo", "dora", "eve"], needed: 2 }),
    "",
    "Yes from ben. Waiting for 2 of cleo, dora and eve.",
  ],
  accepted: [
    troubled("starting", "join_accepted", { expected_at: NOW + HOUR / 4 }),
    "",
    "The members said yes",
    "In about",
  ],
  declined: [
    troubled("degraded", "join_declined", { no: ["cleo", "dora"] }),
    "",
    "was declined",
    "No from cleo and dora.",
    "Ask again",
  ],
  "cut-off": [troubled("degraded", "no_peers"), "", "reaches no other home"],
  halted: [troubled("halted", "halted"), "#/monitors", "This board has halted", "Start over"],
  left: [changed("overview", { leaving: "left" }), "", "has left the network", "You can switch it off", "Start over"],
  "setup-claim": [emptyBoard(null), "", "Choose a password", "50 min"],
  "setup-waiting": [emptyBoard({ state: "waiting", code: "unreachable" }), "", "Nobody answers yet"],
  "setup-failed": [emptyBoard({ state: "failed", code: "expired" }), "", "This invitation has expired"],
};

inBrowser(async (tab) => {
  const standIn = await StandIn.start(tab);
  for (const [name, [node, address, ...texts]] of Object.entries(STATES)) {
    await standIn.show(tab, node, address);
    await tab.sees("main", ...texts);
    assert.doesNotMatch(await tab.page.$eval("main", (main) => main.innerText), /hypernode \w|undefined|NaN/, name);
    if (name === "crowded-list") {
      await tab.fill("[name=find]", "UPSTAIRS1");
      await tab.sees("#others", "None of these");
      assert.equal((await tab.texts("#monitors li")).length, 3);
    }
    if (name === "no-vote") assert.deepEqual(await tab.texts("#decisions button"), []);
    await tab.look(name);
    if (name === "crowded" || name === "guest") await tab.checkKeyboard();
    if (node.overview?.public && !address.startsWith("masternodes")) await checkPublicState(tab, name);
    tab.finishStep(name);
  }
});
