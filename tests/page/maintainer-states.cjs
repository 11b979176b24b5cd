// The tab Coin in states that a real network reaches slowly. A stand-in for the node gives the answers.
// `tests/rust/it/networks/ledger/maintainer.rs` checks that a node gives such answers.

const assert = require("node:assert/strict");
const { earning } = require("./public-states.cjs");
const { StandIn, village } = require("./stand-in.cjs");
const { inBrowser } = require("./tab.cjs");

const [NOW, HOUR] = [Date.now(), 3600_000];
const WHO_MUST_RETURN = "Missing: node-3 (weight 2) and node-6 (weight 1). The return of any one of them is enough.";

/** @param {string} code @param {string} title */
function fault(code, title) {
  return { code, title, health: "degraded", kind: "warning", advice: "Keep this board running.", link: null, text: "" };
}

/** The answers of a reader. @param {object} screen what differs from a quiet day @param {object[]} reasons */
function reader(screen, reasons = []) {
  const node = village();
  earning(node);
  Object.assign(node.overview, { is_reader: true, health: reasons.length > 0 ? "degraded" : "healthy", reasons });
  node["v1/maintainer"] = {
    unit: "LTC",
    headline: "Nothing needs you",
    needs: [],
    unknown: [],
    owed: { amount: "90", message: "By the plan, for rounds 10 to 18." },
    next_payout: { due_at: NOW + HOUR, is_overdue: false, is_delayed: false, amount: "100", message: "" },
    wallet: { balance: null, message: "No timer pays from this machine." },
    ledger: { message: "The ledger is fresh." },
    readers: [{ name: "node-4", own: false, host: "203.0.113.4:6969", state: "agrees", height: 900 }],
    reorganisation: null,
    quorum: { state: "safe", weight: 8, heard_weight: 8, spare_weight: 2, message: "" },
    missing_voters: null,
    ports: { open: 3, closed: 0, message: "" },
    versions: [{ version: "0.9.0", weight: 8 }],
    release: { message: "" },
    ...screen,
  };
  return node;
}

const STANDSTILL = {
  headline: "The network stands still, and 1 thing needs you",
  needs: [{ code: "votes_missing", title: "Too many voters are missing", step: WHO_MUST_RETURN }],
  next_payout: { due_at: NOW - HOUR, is_overdue: false, is_delayed: true, amount: "100", message: "" },
  quorum: { state: "stalled", weight: 8, heard_weight: null, spare_weight: null, message: "" },
};
const JUST_STARTED = {
  headline: "It is not known yet whether anything needs you",
  unknown: ["whether all readers agree"],
  readers: [{ name: "node-4", own: false, host: "203.0.113.4:6969", state: "unconfirmed", height: null }],
};

inBrowser(async (tab) => {
  const standIn = await StandIn.start(tab);

  await standIn.show(tab, reader(STANDSTILL, [fault("votes_missing", "Too many voters are away")]), "#/maintainer");
  await tab.sees("[data-need=votes_missing]", WHO_MUST_RETURN);
  await tab.sees("#next-payout", "delayed");
  assert.deepEqual(await tab.texts("#health .title"), [STANDSTILL.headline]);
  assert.doesNotMatch((await tab.texts("main")).join(), /due now/);
  await tab.look("maintainer-standstill");
  tab.finishStep("a standstill has one headline, and delays the payout");

  await standIn.show(tab, reader(JUST_STARTED), "#/maintainer");
  await tab.sees("#readers", "node-4", "not known yet");
  assert.deepEqual(await tab.texts("#health.idle .title"), [JUST_STARTED.headline]);
  tab.finishStep("just after a start, nothing is known yet");

  const leftBehind = [fault("restart_voided", "The network has gone on without this board")];
  await standIn.show(tab, reader(STANDSTILL, leftBehind), "#/maintainer");
  await tab.sees("#health", STANDSTILL.headline, "Fetch the chain again");
  tab.finishStep("the one headline keeps the node's buttons");

  const failing = reader({}, [fault("storage", "The disk has failed")]);
  failing["v1/maintainer"] = { error: { status: 503, code: "storage", message: "the storage has failed" } };
  await standIn.show(tab, failing, "#/maintainer");
  await tab.sees("#health", "The disk has failed");
  tab.checkConsole(/503/);
  tab.finishStep("without the screen, the node's health is shown");
});
