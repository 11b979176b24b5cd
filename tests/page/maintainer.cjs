// A coin's maintainer opens a reader's page. `tests/system/test_maintainer.py` has set up what it must show.
//
//   node tests/page/maintainer.cjs [--pictures DIRECTORY] PAGE OWNER_TOKEN READ_TOKEN

const assert = require("node:assert/strict");
const { inBrowser, positionals } = require("./tab.cjs");

const [address, ownerToken, readToken] = positionals;

inBrowser(async (tab) => {
  await tab.page.goto(`${address}#token=${ownerToken}`);
  await tab.press("nav a[href='#/maintainer']");
  await tab.sees("#health", "need");
  await tab.sees("[data-need=payouts_warning]", "31.25");
  await tab.sees("#balance", "31.25", "1 period");
  await tab.sees("#owed", "coins");
  await tab.sees("#readers", "node-2 (you)", "node-3", "agrees");
  await tab.sees("#versions", "100 %", "expires on");
  await tab.look("maintainer");
  tab.finishStep("the owner sees the balance");

  await tab.page.goto("about:blank");
  await tab.page.goto(`${address}#token=${readToken}`);
  await tab.press("nav a[href='#/maintainer']");
  await tab.sees("#balance", "hidden");
  assert.doesNotMatch((await tab.texts("main")).join(), /31\.25/);
  await tab.look("maintainer-guest");
  tab.finishStep("a login that can only look does not");
});
