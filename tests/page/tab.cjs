// A tab of Chromium that notes every error, and waits for what the page shows.

const assert = require("node:assert/strict");
const fs = require("node:fs");
const os = require("node:os");
const path = require("node:path");
const { parseArgs } = require("node:util");
const axe = require("axe-core");
const puppeteer = require("puppeteer-core");
const { until } = require("./devnet.cjs");

const PAGE = path.join(__dirname, "../../crates/node/page");
const FOLDERS = [PAGE, ...fs.globSync(path.join(__dirname, "../../programs/*/page"))];
/** What a node with all side products serves as `screens.js`. */
const SCREENS = 'import a from "./keys.js"; import b from "./monitors.js"; export const SCREENS = [a, b];';
const POLICY = "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";
/** @type {Record<string, string>} */
const TYPES = { ".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml" };
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { "from-disk": { type: "boolean" }, pictures: { type: "string" } },
});

/** The script and the styles of each page, as `crates/node/src/http/page.rs` has them. @type {Record<string, string>} */
const FRAMES = {
  "/": "main cards tools masternode",
  "/status": "status cards",
  "/masternodes": "list cards masternode",
  "/page/setup.html": "setup setup",
  "/page/rescue.html": "rescue setup",
};

/** The file of the checkout that a node would serve at this path, if any. @param {string} pathname */
function pageFile(pathname) {
  if (FRAMES[pathname]) {
    const [script, ...styles] = FRAMES[pathname].split(" ");
    const links = ["base", ...styles].map((it) => `<link rel="stylesheet" href="page/${it}.css" />`);
    const frame = fs.readFileSync(path.join(PAGE, "frame.html"), "utf8");
    return {
      contentType: "text/html",
      body: frame.replace("<!-- styles -->", links.join("")).replaceAll("$name", script),
    };
  }
  const name = pathname.match(/^\/page\/(.+)/)?.[1];
  if (name === "screens.js") return { contentType: TYPES[".js"], body: SCREENS };
  const file = name && FOLDERS.map((it) => path.join(it, name)).find((it) => fs.existsSync(it));
  return file ? { contentType: TYPES[path.extname(file)], body: fs.readFileSync(file) } : null;
}

class Tab {
  /** @param {import("puppeteer-core").Page} page @param {string} [pictures] the directory for screenshots */
  constructor(page, pictures) {
    this.page = page;
    this.pictures = pictures;
    /** @type {string[]} */
    this.errors = [];
    /** @type {string[]} */
    this.requests = [];
    page.on("console", (message) => this.errors.push(`${message.text()} ${message.location().url}`));
    page.on("pageerror", (error) => this.errors.push(String(error)));
    page.on("request", (request) => this.requests.push(request.url()));
  }

  /** Answers requests for the page's files from the checkout. */
  async serveFromDisk() {
    await this.page.setRequestInterception(true);
    this.page.on("request", (request) => {
      const { pathname } = new URL(request.url());
      // An empty board has its set-up page there.
      const file = pathname !== "/" && pageFile(pathname);
      return file ? request.respond({ ...file, headers: { "Content-Security-Policy": POLICY } }) : request.continue();
    });
  }

  /** @param {string} selector */
  texts(selector) {
    return this.page.$$eval(selector, (all) => all.map((element) => element.textContent ?? ""));
  }

  /**
   * Waits for an element that has all these texts.
   * @param {string} selector @param {string[]} parts
   */
  async sees(selector, ...parts) {
    const fits = (/** @type {string} */ text) => parts.every((part) => text.includes(part));
    await until(`${selector} with ${JSON.stringify(parts)}`, async () => (await this.texts(selector)).some(fits));
  }

  /**
   * Presses a link or button by keyboard. A click could miss, since the page moves with each block.
   * @param {string} selector
   */
  async press(selector) {
    await this.sees(selector);
    await this.page.focus(selector);
    await this.page.keyboard.press("Enter");
  }

  /** @param {string} selector @param {string} text */
  async fill(selector, text) {
    await this.page.$eval(selector, (field) => /** @type {HTMLInputElement} */ (field).select());
    await this.page.focus(selector);
    await this.page.keyboard.sendCharacter(text);
  }

  /**
   * Checks that the console is empty, but for the failed requests that a step has provoked.
   * @param {RegExp} [expected]
   */
  checkConsole(expected) {
    assert.deepEqual(
      this.errors.splice(0).filter((error) => !expected?.test(error)),
      [],
    );
  }

  /** Checks the console, and prints that a step has passed. @param {string} name */
  finishStep(name) {
    this.checkConsole();
    console.log(`${process.uptime().toFixed(0).padStart(3)} s  ${name}`);
  }

  /** Checks that axe finds nothing. @param {string} name of the view */
  async checkAccessibility(name) {
    if (!(await this.page.evaluate("'axe' in window"))) await this.page.evaluate(axe.source);
    const { violations } = /** @type {axe.AxeResults} */ (
      await this.page.evaluate("axe.run({ resultTypes: ['violations'], preload: false })")
    );
    assert.deepEqual(
      violations.flatMap(({ id, nodes }) => nodes.map((it) => `${name}: ${id}: ${it.html}: ${it.failureSummary}`)),
      [],
    );
  }

  /** Checks on a phone that the Tab key reaches each control in turn, that it gets a ring, and that nothing covers it. */
  async checkKeyboard() {
    await this.page.setViewport({ width: 390, height: 844 });
    const controls = await this.page.evaluateHandle(() => {
      const all = /** @type {NodeListOf<HTMLElement>} */ (
        document.querySelectorAll("a, button, input, select, textarea, summary, [role=slider]")
      );
      return [...all].filter((it) => it.checkVisibility());
    });
    const count = await controls.evaluate((all) => (all[0].focus(), all.length));
    for (let index = 1; index < count; index++) {
      await this.page.keyboard.press("Tab");
      const fault = await controls.evaluate((all, index) => {
        const control = all[index];
        const [box] = control.getClientRects();
        if (document.activeElement !== control) return `not reached: ${control.outerHTML}`;
        if (getComputedStyle(control).outlineStyle === "none") return `no ring: ${control.outerHTML}`;
        const onTop = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
        return control.contains(onTop) ? null : `covered: ${control.outerHTML}`;
      }, index);
      assert.equal(fault, null);
    }
  }

  /** Gives the window a width, and returns the height of the page. @param {string} name @param {number} width */
  async checkFit(name, width) {
    await this.page.setViewport({ ...this.page.viewport(), width, height: 844 });
    const { scrollWidth, scrollHeight } = await this.page.$eval("html", ({ scrollWidth, scrollHeight }) => ({
      scrollWidth,
      scrollHeight,
    }));
    assert.ok(scrollWidth <= width, `${name} needs ${scrollWidth} of ${width} pixels`);
    return scrollHeight;
  }

  /**
   * Checks that the view fits a small phone, a usual one and a desktop. Runs axe on the second in light and on the third
   * in dark colours, and takes their screenshots.
   * @param {string} name
   */
  async look(name) {
    await this.checkFit(name, 320);
    for (const [width, checked] of /** @type {const} */ ([
      [390, "light"],
      [1280, "dark"],
    ])) {
      const scrollHeight = await this.checkFit(name, width);
      // In a window as high as the page, the tabs are at the bottom of the picture.
      if (this.pictures) await this.page.setViewport({ ...this.page.viewport(), width, height: scrollHeight });
      for (const value of this.pictures ? ["dark", "light"] : [checked]) {
        await this.page.emulateMediaFeatures([{ name: "prefers-color-scheme", value }]);
        if (this.pictures) await this.page.screenshot({ path: `${this.pictures}/${name}-${width}-${value}.png` });
        if (value === checked) await this.checkAccessibility(name);
      }
    }
  }
}

/**
 * Runs a test in a new Chromium, with the options `--from-disk` and `--pictures DIRECTORY` of the command line.
 * @param {(tab: Tab, directory: string) => Promise<void>} test gets a directory that is kept only if it fails
 * @param {import("puppeteer-core").LaunchOptions} [launchOptions]
 */
async function inBrowser(test, launchOptions) {
  if (values.pictures) fs.mkdirSync(values.pictures, { recursive: true });
  const directory = fs.mkdtempSync(`${os.tmpdir()}/page-`);
  const browser = await puppeteer.launch({
    executablePath: process.env.CHROMIUM ?? "/usr/bin/chromium",
    // Chromium has no sandbox for root. It takes a page from the disk for one from the internet, which may not ask a home.
    args: [
      "--no-sandbox",
      "--disable-gpu",
      ...(values["from-disk"] ? ["--disable-features=LocalNetworkAccessChecks"] : []),
    ],
    userDataDir: `${directory}/chromium`,
    ...launchOptions,
  });
  const tab = new Tab(await browser.newPage(), values.pictures);
  try {
    if (values["from-disk"]) await tab.serveFromDisk();
    await test(tab, directory);
  } catch (error) {
    console.error(
      "--- the page",
      await tab.page.evaluate(() => document.body.innerText),
      "--- its console",
      tab.errors,
    );
    console.error(`--- the logs are in ${directory}`);
    throw error;
  } finally {
    await browser.close();
  }
  fs.rmSync(directory, { recursive: true });
}

exports.Tab = Tab;
exports.inBrowser = inBrowser;
exports.pageFile = pageFile;
exports.positionals = positionals;
