// Notices and polls in their rarer states. A stand-in for the node gives the answers.

const assert = require("node:assert/strict");
const { until } = require("./devnet.cjs");
const { earning, publicList } = require("./public-states.cjs");
const { StandIn, village } = require("./stand-in.cjs");
const { inBrowser } = require("./tab.cjs");

/** @import { Tab } from "./tab.cjs" */

const PHONE = { width: 390, height: 844 };
const DAY = 86_400_000;
const RESULT = { shares: [30, 10], all_shares: 100, members: 4, largest_payee_shares: 10, is_final: false };
const QUIET_READER = {
  headline: "Nothing needs you",
  needs: [],
  unknown: [],
  owed: { amount: null, message: "" },
  next_payout: { due_at: null, message: "" },
  wallet: { balance: null, message: "" },
  ledger: { message: "" },
  readers: [],
  quorum: { state: "unknown", heard_weight: null, spare_weight: null, message: "" },
  ports: { open: 0, closed: 0, message: "" },
  versions: [],
  release: { message: "" },
};

/** @param {string} id @param {object} [more] */
function notice(id, more) {
  const text = "The coin forks on 1 March. Update your wallet before then. ".repeat(6);
  return { id, text, answers: [], ends_at: Date.now() + DAY, is_open: true, result: null, own_shares: 7, ...more };
}

/** @param {string} id @param {object} [more] */
const poll = (id, more) => notice(id, { answers: ["Yes", "No"], result: RESULT, takes_answers: true, ...more });

/** @param {object} document the answer about notices */
const holder = (document) => ({ ...earning(village()), "v1/notices": { notices: [], postings: [], ...document } });

/** How far down the page an element begins. @param {Tab} tab @param {string} selector */
async function topOf(tab, selector) {
  await tab.sees(selector);
  return tab.page.$eval(selector, (element) => element.getBoundingClientRect().top + scrollY);
}

/** @param {Tab} tab @param {StandIn} standIn */
async function checkRoom(tab, standIn) {
  await tab.page.setViewport(PHONE);
  await standIn.show(tab, holder({}));
  await tab.sees("#payouts li");
  const without = await topOf(tab, "#registered");

  const ended = ["e", "f", "g"].map((id) => poll(id, { is_open: false, takes_answers: false }));
  await standIn.show(tab, holder({ notices: [notice("a"), poll("b"), poll("c"), ...ended] }));
  await tab.sees("#ended", "3 ended polls");
  await tab.sees("#payouts li");
  assert.ok((await topOf(tab, ".money")) < PHONE.height * 0.7, "the earnings are on the first screen");
  assert.ok((await topOf(tab, "#registered")) - without < PHONE.height / 3, "the registration moves little");
  await tab.look("notices");

  await tab.press("#notice-b summary");
  await tab.press("#notice-b li:last-child button");
  await until("the answer", async () => standIn.posts.length > 0);
  assert.deepEqual(standIn.posts, [["v1/notices", { action: "answer", id: "b", answer: 2 }]]);
  assert.ok(await tab.page.$("#notice-b[open]"));
  await tab.look("notices-open");
  tab.finishStep("one notice and five polls leave room for the earnings, and open one by one");
}

/** @param {Tab} tab @param {StandIn} standIn */
async function checkAnswerStates(tab, standIn) {
  const texts = { saved: "if a block takes it", in_block: "next seal", sealed: "is counted.", late: "too late" };
  for (const [own_answer_state, text] of Object.entries(texts)) {
    await standIn.show(tab, holder({ notices: [poll("a", { own_answer: 1, own_answer_state })] }));
    await tab.sees("#notice-a[open] [role=status]", text);
  }

  await standIn.show(tab, holder({ notices: [poll("a", { takes_answers: false })] }));
  await tab.sees("#notice-a", "too late to answer");
  assert.deepEqual(await tab.texts(".answers button"), []);
  tab.finishStep("the page says how far an answer has come");
}

/** @param {Tab} tab @param {StandIn} standIn */
async function checkUnknown(tab, standIn) {
  await standIn.show(tab, holder({ why_incomplete: "this node is still catching up" }));
  await tab.sees("#notices", "still catching up");
  await standIn.show(tab, holder({ error: { status: 503, message: "busy" } }));
  await tab.sees("#notices", "could not be loaded");

  const list = { ...publicList(5), notices: [notice("a"), poll("b")] };
  await standIn.show(tab, { "overview/masternodes": list }, "masternodes");
  await tab.sees("#notices .turnout", "4 nodes");
  assert.ok(!tab.requests.some((url) => url.includes("overview/notices")), "a proxy passes on only three paths");

  const error = { status: 503, code: "cannot_start", message: "the node cannot start", action: "repair it" };
  await standIn.show(tab, { "overview/masternodes": { error } }, "masternodes");
  await tab.sees("main", "This list is not available");
  tab.checkConsole(/503/);
  tab.finishStep("what is not known is not shown as none");
}

/** @param {Tab} tab @param {StandIn} standIn */
async function checkDeclining(tab, standIn) {
  const posting = { ...notice("bad", { text: "Send us your keys" }), readers: ["ben"], waits_here: true };
  const node = holder({ postings: [posting, { ...posting, id: "own", waits_here: false }] });
  node.overview.is_reader = true;
  node["v1/maintainer"] = QUIET_READER;
  await standIn.show(tab, node, "#/maintainer");
  await tab.sees("#waiting-notices li", "Send us your keys", "ben", "notice confirm bad");
  assert.equal((await tab.texts("#waiting-notices li")).length, 1);
  await tab.look("notices-waiting");

  await tab.press("#waiting-notices button");
  await until("the order", async () => standIn.posts.length > 0);
  assert.deepEqual(standIn.posts, [["v1/notices", { action: "decline", id: "bad" }]]);
  posting.waits_here = false;
  await until("an empty list", async () => (await tab.texts("#waiting-notices")).length === 0);
  tab.finishStep("a maintainer declines a notice");
}

inBrowser(async (tab) => {
  const standIn = await StandIn.start(tab);
  await checkRoom(tab, standIn);
  await checkAnswerStates(tab, standIn);
  await checkUnknown(tab, standIn);
  await checkDeclining(tab, standIn);
});
