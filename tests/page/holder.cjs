// A holder finds a node in the public list with a phone, and opens the link that a devnet has printed.
//
//   node tests/page/holder.cjs [--pictures DIRECTORY] PAGE OWNER [LINK]

const assert = require("node:assert/strict");
const { inBrowser, positionals } = require("./tab.cjs");

const [address, owner, link] = positionals;

inBrowser(async (tab) => {
  await tab.page.setViewport({ width: 390, height: 844 });
  await tab.page.goto(`${address}masternodes`);
  await tab.sees("#health", "masternodes active", "collateral", "Seals need");
  await tab.look("list");
  await tab.page.setViewport({ width: 390, height: 844 });
  await tab.fill("[type=search]", "<b>nobody&limit=0");
  await tab.sees("#directory", "None matches");
  await tab.fill("[type=search]", owner);
  await tab.sees("#directory li:only-child", owner, "active", "share");
  await tab.press("#directory summary");
  await tab.look("list-found");
  const ownPaths = /^(masternodes$|page\/|overview\/masternodes\?)/;
  assert.deepEqual(
    tab.requests.filter((url) => !ownPaths.test(url.replace(address, ""))),
    [],
  );
  tab.finishStep("the list finds one node");
  if (!link) return;

  await tab.page.goto(address);
  await tab.sees("#login", "hypernode page");
  assert.doesNotMatch((await tab.texts("main")).join(), /\bcard\b/);
  await tab.page.goto("about:blank");
  await tab.page.goto(link);
  await tab.sees("nav [aria-current]", "My node");
  await tab.sees("#share", "Today", `Earned for ${owner}`);
  await tab.sees("footer a[href=masternodes]");
  await tab.look("my-node");
  await tab.press("nav a[href='#/round']");
  await tab.sees("#picture", "node-2");
  await tab.look("coin-round");
  tab.finishStep("the link opens My node");
});
