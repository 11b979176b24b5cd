// The page shows one truth: a button does what the screen shows, what cannot be undone takes two decisions, and the
// banner agrees with the list. A stand-in for the node gives the answers, and notes what the page sends.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { until } = require("./devnet.cjs");
const { earning, publicList } = require("./public-states.cjs");
const { StandIn, monitor, village } = require("./stand-in.cjs");
const { inBrowser } = require("./tab.cjs");

const [C, D] = ["c", "d"].map((it) => it.repeat(56));
const HOUR = 3600_000;

/** @import { Tab } from "./tab.cjs" */

/** A holder's node, whose plan for a change repeats the address that it was asked about. */
function holder() {
  const node = earning(village());
  node["v1/masternode/change"] = (/** @type {URLSearchParams} */ query) => {
    const address = query.get("reward") ?? query.get("old_node") ?? "the only one";
    if (address.length < 9) return { error: { status: 400, message: "this is no address" } };
    return { headline: "The plan", summary: "", costs: [{ id: "address", label: "Address", text: address }] };
  };
  return node;
}

/** A holder's node that has no registration yet. */
function newcomer() {
  const node = holder();
  const masternode = node["v1/masternode"];
  masternode.registration = { stage: "not_sent", title: "Not registered", message: "", next_at: null, entry: null };
  masternode.transaction = { operation: "register", data: `x,reward=${C}`, collateral: "10000", verdict: "ok" };
  masternode.given.reward = C;
  return node;
}

/** A voter's node with everything that it could end for good. */
function voter() {
  const node = village();
  const open = { yes: ["ben"], percent: 25, needed: 67, voted: false };
  node["v1/members"].requests = [{ name: "ben", public_key: "c9", invited_by: "cleo", voted: false }];
  node["v1/members"].decisions = [
    { ...open, kind: "drop", subject: "dora", decision: { drop: { member: "dora" } } },
    { ...open, kind: "upgrade", subject: "new rules", decision: { upgrade: { force: false } } },
  ];
  node["v1/monitors/x"] = monitor(0);
  node["v1/monitors/x"].definition.check.kind = "job";
  node["v1/status"].alerts.cannot_send = [];
  const contacts = { contact: "mailto:anna@example.org", second_contact: "mailto:ben@example.org" };
  node["v1/settings"] = { ...contacts, time_zone: "UTC", configured: [] };
  return node;
}

/**
 * The page's address, the fold to open, the first button, what it says of the cost, and where the second one posts.
 * @type {[string, string | null, string, string, string][]}
 */
const FINAL_STEPS = [
  ["#/monitors/anna/x", null, "[name=remove]", "secret URL stops working", "v1/monitors"],
  ["", null, "[data-name=ben] .vote", "despite the warning", "v1/votes"],
  ["", null, "[name=decline]", "needs a new invitation", "v1/invitations"],
  ["", null, "#decisions li:nth-child(2) .vote", "dora is out", "v1/votes"],
  ["", null, "#decisions li:nth-child(3) .vote", "never go back", "v1/votes"],
  ["#/settings/alerts", "#change", "#new-topic", "forgets the present address", "v1/settings"],
  ["#/settings/alerts", "#change", "#no-alerts", "Nobody tells you", "v1/settings"],
  ["#/settings/alerts", "#second", "#no-second", "forgets the present address", "v1/settings"],
];

/** Taps twice on the place where a button is, and lets the page draw in between. @param {Tab} tab @param {string} selector */
async function tapTwice(tab, selector) {
  await tab.sees(selector);
  const { x, y } = await tab.page.$eval(selector, (button) => {
    button.scrollIntoView({ block: "center" });
    const box = button.getBoundingClientRect();
    return { x: box.x + box.width / 2, y: box.y + box.height / 2 };
  });
  await tab.page.mouse.click(x, y);
  await tab.sees(".confirm");
  await tab.page.mouse.click(x, y);
  await tab.page.evaluate(() => new Promise(requestAnimationFrame));
}

/** @type {Record<string, (tab: Tab, node: StandIn, directory: string) => Promise<void>>} */
const STEPS = {
  async "a reward address can be corrected after the change has begun"(tab, node) {
    const begun = holder();
    const step = {
      id: "register",
      title: "Register",
      text: "",
      fields: [],
      recipes: [],
      is_done: false,
      expected_at: null,
    };
    const change = { kind: "reward", headline: "The plan", is_begun: true, costs: [], steps: [step] };
    Object.assign(begun["v1/masternode"], { change });
    begun["v1/masternode"].given.reward = C;

    await node.show(tab, begun, "#/change");
    await tab.press("#correct summary");
    await tab.fill("[name=reward]", D);
    await tab.press("#addresses button.primary");
    await until("the corrected address", () => node.posts.some(([, body]) => body.reward === D));
  },

  async "a change uses the reward address as it was corrected"(tab, node) {
    await node.show(tab, holder(), "#/change/reward");
    await tab.sees("#question");
    await tab.fill("[name=reward]", C);
    await tab.press("#question button");
    await tab.sees("#costs", C);

    await tab.fill("[name=reward]", "half");
    await until("the end of the old plan", async () => (await tab.texts("#costs, #begin")).length === 0);
    await tab.press("#question button");
    await tab.sees("#preview [role=alert]", "no address");
    tab.checkConsole(/status of 400/);

    await tab.fill("[name=reward]", D);
    await tab.sees("#costs", D);
    await tab.look("reward-corrected");
    await tab.press("#begin");
    await until("the order", () => node.posts.length);
    assert.deepEqual(node.posts, [["v1/masternode/change", { kind: "reward", reward: D }]]);
  },

  async "a change replaces the old board that is typed, also without a press"(tab, node) {
    const answers = newcomer();
    Object.assign(answers["v1/masternode"], { wallet: { coin: "litecoin" }, old_boards: [] });
    await node.show(tab, answers, "#/change/new_board");
    await tab.sees("#costs", "the only one");

    await tab.press("#preview summary");
    await tab.fill("[name=old_node]", D);
    await tab.sees("#costs", D);
    await tab.press("#begin");

    await until("the order", () => node.posts.length);
    assert.deepEqual(node.posts, [["v1/masternode/change", { kind: "new_board", old_node: D }]]);
  },

  async "a registration is not shown beside a reward address that is not saved"(tab, node) {
    await node.show(tab, newcomer());
    await tab.sees("#transaction");
    await tab.press("#change > summary");

    await tab.fill("[name=reward]", D);
    await tab.sees("[data-step=send]", "Save the addresses");
    assert.deepEqual(await tab.texts("#transaction"), []);

    await tab.fill("[name=reward]", C);
    await tab.sees("#transaction");
  },

  async "a double tap ends nothing for good, and the question says what it costs"(tab, node) {
    for (const [address, fold, button, cost, path] of FINAL_STEPS) {
      await node.show(tab, voter(), address);
      await tab.page.setViewport({ width: 390, height: 844 });
      if (fold) await tab.press(`${fold} > summary`);

      await tapTwice(tab, button);
      // The second tap has hit Cancel, or nothing.
      if ((await tab.texts(".confirm")).length === 0) await tab.press(button);
      await tab.sees(".confirm", cost);
      await tab.look(`asks-${cost.replaceAll(" ", "-")}`);
      assert.equal(node.posts.length, 0, button);

      await tab.press(".confirm .danger");
      await until("the order", () => node.posts.length);
      assert.equal(node.posts.map(([it]) => it).join(), path, button);
    }
  },

  async "a home that has just fallen silent is up neither in the banner nor in the list"(tab, node) {
    const answers = village();
    answers.overview.members[3].silent = true;

    await node.show(tab, answers);

    await tab.sees("#members", "3 of 4 up");
    await tab.sees("#health.warn", "no answer from dora");
  },

  async "a record that waits is listed, and is found by the search"(tab, node) {
    const answers = village();
    const record = { sender_name: "anna", number: 2, content: "buy milk", height: null, timestamp: null };
    answers.overview.health = "degraded";
    answers["v1/records"] = (/** @type {URLSearchParams} */ query) => ({
      records: [],
      older: null,
      ...(query.has("waiting") && { waiting: [record] }),
    });

    await node.show(tab, answers, "#/records");
    await tab.sees("#records li", "buy milk", "waiting");
    await tab.sees("#records", "Do not write it again");
    await tab.look("record-waits");

    await tab.press("#search summary");
    await tab.fill("[name=words]", "milk");
    await tab.press("#search form button");
    await tab.sees("#search", "1 record found");
  },

  async "a proof that the node has renewed can be downloaded"(tab, node, directory) {
    const verified = { timestamp: Date.now(), writer_name: "anna", seal: 7, seal_id: C, renewed_proof: "the new one" };
    const session = await tab.page.createCDPSession();
    await session.send("Page.setDownloadBehavior", { behavior: "allow", downloadPath: directory });
    fs.writeFileSync(`${directory}/deed`, "mine");
    await node.show(tab, { ...village(), "v1/verify": verified }, "#/stamp");

    for (const field of ["file", "proof"]) {
      const input = await tab.page.waitForSelector(`#verify input[name=${field}]`);
      await (await input?.toElement("input"))?.uploadFile(`${directory}/deed`);
    }
    await tab.press("#verify form button");
    await tab.sees("#verify .good", "The proof is good");
    await tab.look("proof-renewed");
    await tab.press("#renewed");

    const saved = `${directory}/deed.renewed.proof`;
    await until("the download", () => fs.existsSync(saved) && fs.readFileSync(saved, "utf8") === "the new one");
  },

  async "before the launch, the holder's page and the public list say when it is"(tab, node) {
    const answers = newcomer();
    const text = "the network begins at 09:00 UTC, in 23 h";
    answers.overview.reasons = [{ code: "clock", health: "healthy", kind: "progress", title: "It waits", text }];
    answers["overview/masternodes"] = { ...publicList(0), sealed_at: null, begins_at: Date.now() + 23 * HOUR };

    await node.show(tab, answers);
    await tab.sees("#health", "Not registered", "The network begins at 09:00 UTC");

    await node.show(tab, answers, "masternodes");
    await tab.sees("#health", "has not begun", "It begins on");
  },

  async "the public list fits a small phone, and is a page also while it is off"(tab, node) {
    const list = publicList(300);
    Object.assign(list.masternodes[0], { name: "grandmother-in-the-black-forest", shares: 1 });
    await node.show(tab, { "overview/masternodes": list }, "masternodes");
    await tab.sees("#directory", "was never seen");
    await tab.look("list-narrow");

    await node.show(tab, { "overview/masternodes": { error: { status: 404 } } }, "masternodes");
    await tab.sees("#health", "no public list");
    await tab.look("list-off");
    tab.checkConsole(/status of 404/);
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
