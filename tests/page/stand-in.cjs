// A stand-in for a node, which serves the page from the checkout and gives prepared answers.

const fs = require("node:fs");
const http = require("node:http");
const { once } = require("node:events");
const { pageFile } = require("./tab.cjs");

const [NOW, HOUR, DAY] = [Date.now(), 3600_000, 86400_000];
const DAYS = Array.from({ length: 30 }, (_, index) => (Math.floor(NOW / DAY) - 29 + index) * DAY);
const [, VERSION] = fs.readFileSync(`${__dirname}/../../Cargo.toml`, "utf8").match(/^version = "(.+)"/m) ?? [];
const LONG_NAME = "grandmother-in-the-black-forest";

/** @param {number} index */
function monitor(index) {
  const state = { 3: "down", 11: "down", 5: "paused", 7: "unknown" }[index] ?? "up";
  const name =
    index % 4 === 3
      ? `Nextcloud-of-the-whole-family-upstairs${index}`
      : `${["Router", "Photos", "Blog"][index % 4]} ${index}`;
  const reason =
    { down: "it refuses the connection", unknown: "no board probes it: `hypernode watch` is not running" }[state] ??
    null;
  const period = (/** @type {number} */ from, /** @type {number} */ seconds) => {
    const down = (from / HOUR + index) % 17 === 0 ? 900 : 0;
    return { from, up_seconds: seconds - down, down_seconds: down };
  };
  return {
    name,
    state,
    reason,
    member: index < 40 ? "anna" : LONG_NAME,
    own: index < 40,
    is_checking: false,
    target: `https://${name.toLowerCase().replace(" ", "-")}.home.example.org/status.php`,
    definition: { name, check: { kind: "http" }, every_seconds: 60, timeout_seconds: 10, public: index % 5 === 0 },
    down_since: state === "down" ? NOW - HOUR / 4 : null,
    days: DAYS.map((from) => period(from, 86400)),
    hours: Array.from({ length: 24 }, (_, hour) => period((Math.floor(NOW / HOUR) - 23 + hour) * HOUR, 3600)),
    incidents: [
      { from: NOW - DAY, to: NOW - DAY + HOUR / 4, reason: "it does not answer in time", sealed_by: ["ben"] },
    ],
    homes: ["anna", LONG_NAME].map((member) => ({ member, state, at: NOW - 9000, time_ms: 41, reason })),
    times: Array.from({ length: 30 }, (_, at) => [NOW - (30 - at) * 60_000, 40 + ((at * 7 + index) % 13)]),
  };
}

/** The answers of a healthy node whose owner has set everything up. @param {string[]} names @returns {any} */
function village(names = ["anna", "ben", "cleo", "dora"]) {
  const outage = { from: NOW - 6 * DAY, to: NOW - 6 * DAY + HOUR, cause: "cut_off", is_exact: true, confirmed: true };
  return {
    overview: {
      network: "village",
      name: "anna",
      version: VERSION,
      access: "write",
      health: "healthy",
      reasons: [],
      tasks: [],
      leaving: null,
      height: 9,
      seal: null,
      round: null,
      signers: [],
      traffic: [],
      last_id: 0,
      member_count: names.length,
      members: names.map((name) => ({
        name,
        state: "up",
        since: null,
        votes: true,
        own: name === "anna",
        connected: true,
        round_trip_ms: 23,
      })),
    },
    "overview/days": {
      days: DAYS,
      members: names.map((name, index) => ({
        name,
        present: DAYS.map((_, day) => (index % 2 && day === 23 ? 0.95 : 1)),
        present_month: index % 2 ? 0.998 : 1,
        outages: index % 2 ? [outage] : [],
        median_latency_ms: 50,
      })),
    },
    login: { has_password: true, claim_seconds_left: null },
    "v1/status": {
      admission: null,
      alerts: {
        contact: "https://ntfy.sh/x",
        muted_until: null,
        watchers: ["ben"],
        is_sending: true,
        reaches_contact: true,
        delegates: [],
        error: null,
      },
    },
    "v1/members": {
      own: "anna",
      members: names.map((name) => ({ name, address: name, votes: true })),
      requests: [],
      decisions: [],
    },
    "v1/monitors": { monitors: [0, 1, 2].map(monitor), is_probing: true, has_contact: true },
    "v1/backup": { made_at: NOW, outdated: [] },
    "v1/update": { allowed: null, waiting: null, problem: null },
  };
}

class StandIn {
  /**
   * The answer for each path, or a function that makes it from the query and the request. `error.status` makes it a
   * refusal.
   * @type {any}
   */
  answers = {};
  /** The path and the body of each POST. @type {[string, any][]} */
  posts = [];
  server = http.createServer((request, response) => void this.answer(request, response));

  /** Starts a stand-in, and logs the tab in. @param {import("./tab.cjs").Tab} tab */
  static async start(tab) {
    const standIn = new StandIn();
    await once(standIn.server.listen(0, "127.0.0.1").unref(), "listening");
    await tab.page.evaluateOnNewDocument(() => location.port && localStorage.setItem("hypernode.token", "any"));
    return standIn;
  }

  /** Loads the page of a node with these answers. @param {import("./tab.cjs").Tab} tab @param {any} answers */
  async show(tab, answers, address = "") {
    const { port } = /** @type {import("node:net").AddressInfo} */ (this.server.address());
    await tab.page.goto("about:blank");
    Object.assign(this, { answers, posts: [] });
    await tab.page.goto(`http://127.0.0.1:${port}/${address}`);
  }

  /** @param {http.IncomingMessage} request @param {http.ServerResponse} response */
  async answer(request, response) {
    const { pathname, searchParams } = new URL(request.url ?? "", "http://node");
    const file = pageFile(this.answers.setup && pathname === "/" ? "/page/setup.html" : pathname);
    if (file) return response.setHeader("Content-Type", file.contentType).end(file.body);

    const path = pathname.slice(1);
    if (request.method === "POST") this.posts.push([path, JSON.parse((await request.toArray()).join(""))]);
    const known = this.answers[path];
    const answer = typeof known === "function" ? known(searchParams, request) : known;
    response.statusCode = answer?.error?.status ?? 200;
    return response.setHeader("Content-Type", "application/json").end(JSON.stringify({ ...answer, time: Date.now() }));
  }
}

exports.LONG_NAME = LONG_NAME;
exports.StandIn = StandIn;
exports.monitor = monitor;
exports.village = village;
