// A devnet for the test of the page, and the commands that its owners would run.

const { execFile, spawn } = require("node:child_process");
const fs = require("node:fs");
const { setTimeout: pause } = require("node:timers/promises");
const { promisify } = require("node:util");

const PROGRAM = process.env.HYPERNODE ?? "hypernode";
const PATIENCE_MS = 60_000;

/**
 * What the condition gives, as soon as it is something.
 * @template T
 * @param {string} what @param {() => T | Promise<T>} condition @returns {Promise<NonNullable<T>>}
 */
async function until(what, condition) {
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await pause(100)) {
    const found = await condition();
    if (found) return found;
  }
  throw new Error(`${what}: not within ${PATIENCE_MS / 1000} s`);
}

class Devnet {
  /** @param {string} directory */
  constructor(directory) {
    this.directory = directory;
    /** @type {import("node:child_process").ChildProcess[]} */
    this.children = [];
    this.start("devnet", "devnet", "--dir", `${directory}/net`, "--nodes", "5", "--slot", "1s", "--slots", "3");
  }

  /**
   * Starts a command that keeps running.
   * @param {string} name of its log @param {string[]} words
   */
  start(name, ...words) {
    const log = fs.openSync(`${this.directory}/${name}.log`, "a");
    this.children.push(spawn(PROGRAM, words, { stdio: ["ignore", log, log] }));
  }

  async stop() {
    for (const child of this.children) child.kill("SIGINT");
    await until("the end of all nodes", () =>
      this.children.every((child) => child.exitCode !== null || child.signalCode),
    );
  }

  /** @param {string} name */
  log(name) {
    return fs.readFileSync(`${this.directory}/${name}.log`, "utf8");
  }

  /**
   * The JSON answer of a command on a node; null if it has failed.
   * @param {number} node @param {string[]} words
   */
  async ask(node, ...words) {
    const command = [...words, "--json", "--api", `${this.directory}/net/node-${node}/api.sock`];
    return promisify(execFile)(PROGRAM, command).then(
      ({ stdout }) => JSON.parse(stdout),
      () => null,
    );
  }

  /** @param {number} node @param {NodeJS.Signals} signal */
  signal(node, signal) {
    const config = `${this.directory}/net/node-${node}/hypernode.toml`;
    for (const id of fs.readdirSync("/proc").filter((name) => /^\d+$/.test(name))) {
      let command;
      try {
        command = fs.readFileSync(`/proc/${id}/cmdline`, "utf8");
      } catch {
        continue; // It has ended since the listing.
      }
      if (command.includes(config) && command.includes("\0run\0")) return process.kill(Number(id), signal);
    }
    throw new Error(`node ${node} does not run`);
  }
}

exports.Devnet = Devnet;
exports.until = until;
