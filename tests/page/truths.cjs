// The page says only what is so: after a request has failed, after a slip of its user, and in another time zone. A
// stand-in for the node gives the answers, and notes what the page sends.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { until } = require("./devnet.cjs");
const { earning } = require("./public-states.cjs");
const { StandIn, village } = require("./stand-in.cjs");
const { inBrowser } = require("./tab.cjs");

/** @import { Tab } from "./tab.cjs" */

const [TYPO, MEANT] = ["c", "d"].map((letter) => letter.repeat(56));
const BUSY = { error: { status: 503, message: "the node is busy" } };
const BLANK_BOARD = { setup: { progress: { state: "new" } }, login: { has_password: true, claim_seconds_left: null } };

const holder = () => earning(village());

/** A holder's node that guides a change of the reward address. @param {string} id of the open step */
function changing(id, reward = TYPO) {
  const node = holder();
  const fields = [{ id: "data", label: "Data", text: `reward=${reward}` }];
  const steps = [{ id, title: "The step", text: "", fields, recipes: [], is_done: false, expected_at: null }];
  node["v1/masternode"].change = { kind: "reward", headline: "The plan", is_begun: true, reward, costs: [], steps };
  node["v1/masternode"].given.reward = reward;
  return node;
}

/** @param {Tab} tab @param {string} selector */
async function seesNo(tab, selector) {
  await until(`the end of ${selector}`, async () => (await tab.texts(selector)).length === 0);
}

/** @param {Tab} tab @param {string} selector @param {string} path */
async function chooseFile(tab, selector, path) {
  const input = await tab.page.waitForSelector(selector);
  await (await input?.toElement("input"))?.uploadFile(path);
}

/** @param {Tab} tab */
const storedToken = (tab) => tab.page.evaluate(() => localStorage.getItem("hypernode.token"));

/** @type {Record<string, (tab: Tab, node: StandIn, directory: string) => Promise<void>>} */
const STEPS = {
  async "a correction asks only for the reward address, and no transaction stands beside another"(tab, node) {
    await node.show(tab, changing("register"), "#/change");
    await tab.press("#correct summary");
    assert.equal((await tab.texts("#correct input")).length, 1);

    await tab.page.$eval("#correct input", (field) => field.select());
    await tab.page.focus("#correct input");
    await tab.page.keyboard.press("Backspace");
    await tab.sees("#progress", "Save the address");
    await tab.press("#addresses button");
    await tab.fill("#correct input", MEANT);
    assert.deepEqual(await tab.texts("#open-step"), []);
    await tab.look("reward-unsaved");

    // Only the answer to the POST has the new transaction.
    const corrected = changing("register", MEANT)["v1/masternode"];
    const stale = node.answers["v1/masternode"];
    node.answers["v1/masternode"] = (/** @type {unknown} */ _, /** @type {{method: string}} */ { method }) => {
      if (method === "POST") return corrected;
      return node.posts.length > 0 ? BUSY : stale;
    };
    await tab.press("#addresses button");
    await tab.sees("#open-step");
    assert.equal(await tab.page.$eval("#data textarea", (field) => field.value), `reward=${MEANT}`);
    assert.deepEqual(node.posts, [["v1/masternode", { reward: MEANT }]]);
    await node.show(tab, holder());
    tab.checkConsole(/status of 503/);
  },

  async "the guide promises an alert only if the board can send one"(tab, node) {
    for (const [reaches_contact, promise] of [
      [true, "You get an alert when"],
      [false, "This page says when"],
    ]) {
      const answers = changing("switch_off");
      Object.assign(answers["v1/status"].alerts, { reaches_contact });
      await node.show(tab, answers, "#/change");
      await tab.sees("#progress", String(promise));
    }
  },

  async "a payout to two reward addresses is one row"(tab, node) {
    const answers = holder();
    const { payouts } = answers["v1/payouts"];
    const parts = [
      { ...payouts[1], amount: "0.1", address: TYPO },
      { ...payouts[1], amount: "9.9", address: MEANT },
    ];
    payouts.splice(1, 1, ...parts);

    await node.show(tab, answers);
    await tab.sees("#total", "in 52 payouts");
    await tab.press("#payouts li:nth-child(2) summary");
    await tab.sees("#payouts li:nth-child(2)", "10 coins", `0.1 coins paid to${TYPO}`, `9.9 coins paid to${MEANT}`);
    await tab.look("payout-in-parts");
    await tab.press("#all-payouts");
    await seesNo(tab, "#all-payouts");
    assert.equal((await tab.texts("#payouts li")).length, 52);
  },

  async "payouts that could not be fetched are asked for again, and known ones stay"(tab, node) {
    const answers = holder();
    const list = answers["v1/payouts"];
    answers["v1/payouts"] = BUSY;
    await node.show(tab, answers);
    await tab.sees("#unfetched", "your payouts");
    await tab.sees("#health.idle", "No trouble is known");
    await tab.look("payouts-unfetched");

    answers["v1/payouts"] = list;
    await tab.sees("#payouts li");
    await tab.sees("#health.good", "All is well");
    await seesNo(tab, "#unfetched");

    answers["v1/payouts"] = BUSY;
    answers["v1/masternode"].shares.income.total = "99";
    await tab.sees("#unfetched", "your payouts");
    assert.equal((await tab.texts("#payouts li")).length, 5);
    await tab.press("nav a[href='#/network']");
    await seesNo(tab, "#unfetched");
    tab.checkConsole(/status of 503/);
  },

  async "a failed request is named also where no card shows it"(tab, node) {
    await node.show(tab, { ...village(), "v1/members": BUSY, "v1/monitors": BUSY });
    await tab.sees("#unfetched", "the members", "the monitors");
    await tab.sees("#health.idle");
    await node.show(tab, village());
    tab.checkConsole(/status of 503/);
  },

  async "payouts that are not known yet are not called none"(tab, node) {
    const answers = holder();
    const { shares } = answers["v1/masternode"];
    Object.assign(shares.income, { is_complete: false, last: null, next: null, estimate: null });
    await node.show(tab, answers);
    await tab.sees("#last-payout", "none known");
    await tab.sees("#next-payout", "not known yet");

    shares.income = null;
    await tab.sees("main", "cannot read its list of payouts");
  },

  async "after leaving, a payout is announced only for shares that are left"(tab, node) {
    for (const [stage, estimate, amount, ...texts] of [
      ["ending", null, "700", "none", "no longer registered"],
      ["ended", null, null, "unknown", "unpaid shares still count"],
      ["ended", "0.3", "700", "in 3 days", "the shares from before"],
    ]) {
      const answers = holder();
      const { registration, shares } = answers["v1/masternode"];
      registration.stage = stage;
      shares.income.estimate = estimate;
      shares.income.next.amount = amount;
      await node.show(tab, answers);
      await tab.sees("#next-payout", ...texts.map(String));
    }
  },

  async "in Los Angeles, each time names its clock"(tab, node) {
    await tab.page.emulateTimezone("America/Los_Angeles");
    await node.show(tab, holder());
    await tab.sees("#next-payout", " UTC");
    await tab.press("nav a[href='#/network']");
    await tab.sees("#turn", " GMT-");
    await tab.page.emulateTimezone();
  },

  async "the export is for one tax year, with the ticker in upper case"(tab, node, directory) {
    const answers = holder();
    const list = answers["v1/payouts"];
    list.payouts.at(-1).reported_at = Date.UTC(2024, 5);
    answers["v1/payouts"] = (/** @type {URLSearchParams} */ query) => ({ ...list, missing: 1, csv: `${query}` });
    const session = await tab.page.createCDPSession();
    await session.send("Page.setDownloadBehavior", { behavior: "allow", downloadPath: directory });
    /** @param {string} name @param {number} since @param {number} end */
    async function download(name, since, end) {
      await tab.press("#tax-export button");
      const file = `${directory}/payouts-coin-${name}-koinly.csv`;
      const query = await until(name, () => fs.existsSync(file) && fs.readFileSync(file, "utf8"));
      assert.equal(query, `csv=1&ticker=BIS&layout=koinly&since=${since / 1000}&until=${end / 1000}`);
    }

    await node.show(tab, answers);
    await tab.sees("[name=period]", "2024");
    await tab.press("#tax-export summary");
    await tab.fill("[name=ticker]", "bis ");
    await tab.page.select("[name=period]", "2024");
    await download("2024", Date.UTC(2024, 0), Date.UTC(2025, 0));
    await tab.sees("#tax-export", "lacks the amount of 1 period");

    await tab.page.select("[name=period]", "days");
    await tab.sees("[name=last]");
    await tab.page.$eval("input[name=first]", (field) => void (field.value = "2024-04-06"));
    await tab.page.$eval("input[name=last]", (field) => void (field.value = "2025-04-05"));
    await download("2024-04-06-to-2025-04-05", Date.UTC(2024, 3, 6), Date.UTC(2025, 3, 6));
    await tab.look("tax-year");
  },

  async "a revoked link does not cost the login, and a good one replaces it"(tab, node) {
    const answers = holder();
    const { overview } = answers;
    /** The node refuses a token in one of two ways. @type {Record<string, object>} */
    const refusals = { "Bearer old": { ...overview, access: "none" }, "Bearer older": { error: { status: 401 } } };
    answers.overview = (/** @type {unknown} */ _, /** @type {any} */ { headers }) =>
      refusals[headers.authorization] ?? overview;

    for (const token of ["old", "older"]) {
      await node.show(tab, answers, `#token=${token}`);
      await tab.sees("#old-link", "no longer works");
      await tab.sees("#income");
      assert.equal(await storedToken(tab), "any");
    }
    tab.checkConsole(/status of 401/);

    await node.show(tab, answers, "#token=good");
    await until("the new login", async () => (await storedToken(tab)) === "good");
  },

  async "a blank board shows a line's fault at its field, and offers to restore a backup"(tab, node, directory) {
    const preview = { error: { status: 400, code: "join_line", message: "the join line is cut off" } };
    const summary = { network: "coin", is_public: true, board_name: "Attic", made_at: 0, others: [], monitors: 0 };
    const backup = "-----BEGIN-HYPERNODE-BACKUP-1\nsecret";
    fs.writeFileSync(`${directory}/backup`, backup);
    await node.show(tab, { ...BLANK_BOARD, "setup/preview": preview, "setup/restore": summary });

    await tab.sees("#invitation");
    await tab.fill("#invitation", "hnet1qq");
    await tab.sees("label:has(#invitation) + [role=alert]", "cut off");
    await tab.look("line-cut-off");
    tab.checkConsole(/status of 400/);

    await chooseFile(tab, "#choice [type=file]", `${directory}/backup`);
    await tab.sees("#choice", "This is the backup of a board");
    await tab.look("backup-offered");
    await tab.press("#to-restore");
    await tab.sees("#backup-password");
    await tab.fill("#backup-password", "correct horse");
    await tab.press("#send");
    await tab.sees("#backup-summary", "Attic");
    assert.deepEqual(node.posts.at(-1), ["setup/restore", { file: backup, password: "correct horse" }]);
  },

  async "a coin's board asks only for its join line"(tab, node) {
    for (const card of ["start-over/new-key", "line"]) {
      await node.show(tab, { ...holder(), "v1/node/preview": { public: null } }, `#/settings/${card}`);
      await tab.sees("#choice", "Join line");
      assert.doesNotMatch((await tab.texts("#choice")).join(), /Your name|friend|homes|Start a new one/);
    }
    await tab.look("new-line");

    await tab.fill("#invitation", "hn1qq");
    await tab.sees("#choice [role=alert]", "friend's invitation");
  },

  async "the links above the monitors break between them"(tab, node) {
    await node.show(tab, village(), "#/monitors");
    await tab.sees("#monitors", "Export or import", "Status page");
    for (const width of [320, 360]) {
      await tab.checkFit("monitors", width);
      const heights = await tab.page.$$eval("#monitors > p > a", (links) => links.map((link) => link.offsetHeight));
      assert.ok(heights.length === 3 && Math.max(...heights) < 48, `${heights}`);
    }
    await tab.look("monitor-links");
  },

  async "an import names the monitors that it would remove, and asks"(tab, node) {
    const monitors = [{ name: "Nightly backup", outcome: "removed", note: null }];
    await node.show(tab, { ...village(), "v1/monitor-file": { text: "", monitors } }, "#/monitors/file");
    await tab.sees("[name=remove_others]");
    await tab.page.click("[name=remove_others]");
    const countImports = () => node.posts.filter(([, body]) => !body.preview).length;

    await tab.press("#monitor-form .primary");
    await tab.sees(".confirm", "Nightly backup");
    await tab.look("import-asks");

    // Somebody adds a monitor while the question is open.
    monitors.push({ name: "Router", outcome: "removed", note: null });
    await tab.press(".confirm .danger");
    await tab.sees(".confirm", "Nightly backup, Router");
    assert.equal(countImports(), 0);

    await tab.press(".confirm .danger");
    await tab.sees("#monitor-form", "2 removed");
    assert.equal(countImports(), 1);
  },

  async "a chosen file replaces the text of an import, unless it is empty"(tab, node, directory) {
    const text = '[[monitor]]\nname = "Büro"\n';
    fs.writeFileSync(`${directory}/monitors`, `\ufeff${text}`, "utf16le");
    fs.writeFileSync(`${directory}/empty`, "");
    await node.show(tab, { ...village(), "v1/monitor-file": { text: "", monitors: [] } }, "#/monitors/file");

    await chooseFile(tab, "[type=file]", `${directory}/monitors`);
    await tab.page.waitForFunction((it) => document.querySelector("textarea")?.value === it, {}, text);
    await chooseFile(tab, "[type=file]", `${directory}/empty`);
    await tab.sees("#monitor-form .bad", "This file is empty");
    assert.equal(await tab.page.$eval("textarea", (field) => field.value), text);
  },

  async "the proof that was given last is checked"(tab, node, directory) {
    const verified = { timestamp: Date.now(), writer_name: "anna", seal: 7, seal_id: TYPO };
    fs.writeFileSync(`${directory}/proof`, "from the file");
    await node.show(tab, { ...village(), "v1/verify": verified }, "#/stamp");
    async function check() {
      await tab.press("#verify form button");
      await tab.sees("#verify .good");
      return node.posts.at(-1)?.[1].proof;
    }

    await chooseFile(tab, "#verify [name=file]", `${directory}/proof`);
    await tab.press("#verify summary");
    await tab.fill("[name=pasted]", "old text");
    await tab.press("#verify summary");
    await chooseFile(tab, "#verify [name=proof]", `${directory}/proof`);
    assert.equal(await check(), "from the file");

    await tab.press("#verify summary");
    await tab.fill("[name=pasted]", "new text");
    await seesNo(tab, "#verify .good");
    assert.equal(await check(), "new text");
  },

  async "a board that has just started offers to give up on nobody"(tab, node) {
    const answers = village();
    const words = { kind: "warning", title: "This board is starting", advice: "It is looking.", text: "" };
    const reasons = ["few_peers", "votes_missing"].map((code) => ({ ...words, code, health: "starting" }));
    Object.assign(answers.overview, { health: "starting", reasons });

    await node.show(tab, answers);

    await tab.sees("#health.idle", "This board is starting");
    assert.deepEqual(await tab.texts("#health p.soft, #ways"), ["It is looking."]);
  },
};

inBrowser(async (tab, directory) => {
  const node = await StandIn.start(tab);
  for (const [name, step] of Object.entries(STEPS)) {
    await tab.page.setViewport({ width: 390, height: 844 });
    await step(tab, node, directory);
    tab.finishStep(name);
  }
});
