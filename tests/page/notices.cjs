// A holder reads a notice and answers a poll on a phone, and a visitor sees the result.
//
//   node tests/page/notices.cjs [--pictures DIRECTORY] LINK PUBLIC-LIST

const assert = require("node:assert/strict");
const { inBrowser, positionals } = require("./tab.cjs");

const [link, publicList] = positionals;

inBrowser(
  async (tab) => {
    await tab.page.setViewport({ width: 390, height: 844 });
    await tab.page.goto(link);
    await tab.sees(".notice", "The coin forks on 1 March");
    await tab.press("#notices details:has(.answers) summary");
    await tab.press(".answers li:last-child button");
    await tab.sees(".answers [aria-pressed=true]", "No");
    await tab.press(".answers li:first-child button");
    await tab.sees(".answers [aria-pressed=true]", "Yes");
    await tab.sees(".turnout", "2 nodes");
    await tab.sees("#notices [role=status]", "Your answer is counted.");
    assert.deepEqual(await tab.texts("[id^=notice-] a"), []);
    await tab.look("poll");
    tab.finishStep("the holder answers, and changes the answer");

    await tab.page.goto(publicList);
    await tab.sees(".notice", "The coin forks on 1 March");
    await tab.press("#notices details:has(.answers) summary");
    await tab.sees(".turnout", "2 nodes", "of the shares", "largest reward address");
    assert.deepEqual(await tab.texts(".answers button"), []);
    await tab.look("poll-list");
    tab.finishStep("the public list has the result");
  },
  { acceptInsecureCerts: true },
);
