// Numbers, times and lists as people read them.

const LOCALE = "en-GB";
export const BROWSER_ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone.replace("Atlantic/Reykjavik", "UTC");

/** @param {number} value */
export function number(value) {
  return value.toLocaleString(LOCALE);
}

/** @param {number} amount @param {string} noun in the singular */
export function count(amount, noun) {
  return `${number(amount)} ${noun}${amount === 1 ? "" : "s"}`;
}

/** @param {number} value */
function rounded(value) {
  return number(Number(value.toFixed(value < 10 ? 1 : 0)));
}

/** @param {number} value */
export function bytes(value) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  const power = Math.min(Math.floor(Math.log2(Math.max(value, 1)) / 10), units.length - 1);
  return `${rounded(value / 1024 ** power)} ${units[power]}`;
}

/**
 * Rounds down, so that 100 % means all.
 * @param {number} part from 0 to 1
 */
export function percent(part) {
  return `${Math.floor(part * 1000 + 1e-6) / 10} %`;
}

/** @param {number} ms */
export function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 90) return `${seconds} s`;
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`;
  if (seconds < 48 * 3600) return `${Math.round(seconds / 3600)} h`;
  return `${Math.round(seconds / 86400)} days`;
}

/**
 * A time that somebody has set. Unlike `duration`, this never rounds.
 * @param {number} seconds
 */
export function interval(seconds) {
  const units = Object.entries({ day: 86400, hour: 3600, minute: 60 });
  const [unit, length] = units.find((it) => seconds % it[1] === 0) ?? ["second", 1];
  return count(seconds / length, unit);
}

/** @param {number} ms */
export function delay(ms) {
  if (ms < 1000) return `${Math.round(ms)} ms`;
  return ms < 10000 ? `${rounded(ms / 1000)} s` : duration(ms);
}

/** @param {number} time */
function clock(time) {
  return new Date(time).toLocaleTimeString(LOCALE);
}

/** @param {number} time @param {string} [timeZone] */
export function day(time, timeZone) {
  return new Date(time).toLocaleDateString(LOCALE, { day: "numeric", month: "short", timeZone });
}

/** A day with its year, in UTC like the days of commands and exported files. @param {number} time */
export function utcDate(time) {
  return `${day(time, "UTC")} ${new Date(time).getUTCFullYear()}`;
}

/** Such as `6 Jan 2027, 14:02 UTC`. @param {number} time */
export function utcMoment(time) {
  return `${utcDate(time)}, ${new Date(time).toISOString().slice(11, 16)} UTC`;
}

/** The node's own texts are in UTC, so any other clock needs its name. @param {number} time */
function zoneSuffix(time) {
  if (new Date(time).getTimezoneOffset() === 0) return "";
  const parts = new Intl.DateTimeFormat(LOCALE, { timeZoneName: "short" }).formatToParts(time);
  return ` ${parts.find((part) => part.type === "timeZoneName")?.value}`;
}

/** @param {number} time */
function bareMoment(time) {
  const year = new Date(time).getFullYear();
  return `${day(time)}${year === new Date().getFullYear() ? "" : ` ${year}`}, ${clock(time).slice(0, 5)}`;
}

/** @param {number} time */
export function moment(time) {
  return bareMoment(time) + zoneSuffix(time);
}

/**
 * The time of day if it is today, and with the date otherwise. It names no zone, for lists that have no other clock.
 * @param {number} time
 */
export function bareWhen(time) {
  return new Date(time).toDateString() === new Date().toDateString() ? clock(time) : bareMoment(time);
}

/** @param {number} time */
export function when(time) {
  return bareWhen(time) + zoneSuffix(time);
}

/**
 * When something is to happen, to follow the word "expected".
 * @param {number} time @param {number} now
 */
export function expected(time, now) {
  if (time > now + 1000) return `in about ${duration(time - now)}`;
  return time > now - 60_000 ? "any moment now" : `${duration(now - time)} ago`;
}

/** @param {string} amount a decimal, which may have more digits than a number holds */
export function coins(amount) {
  return amount.replace(/^\d+/, (whole) => BigInt(whole).toLocaleString(LOCALE));
}

/** Adds amounts of up to eight decimals without rounding. @param {string[]} amounts */
export function addCoins(amounts) {
  let units = 0n;
  for (const amount of amounts) {
    const [whole, fraction = ""] = amount.split(".");
    units += BigInt(whole + fraction.padEnd(8, "0"));
  }
  const digits = String(units).padStart(9, "0");
  return `${digits.slice(0, -8)}.${digits.slice(-8)}`.replace(/\.?0*$/, "");
}

/** An amount without its last decimals. They are cut off, so it is never too high. @param {string} amount */
export function roughCoins(amount) {
  const [whole, fraction = ""] = amount.split(".");
  const zeros = fraction.length - fraction.replace(/^0+/, "").length;
  const decimals = fraction.slice(0, whole === "0" ? zeros + 4 : 2).replace(/0+$/, "");
  return coins(decimals ? `${whole}.${decimals}` : whole);
}

/** @param {string[]} names */
export function list(names) {
  const shown = names.length > 5 ? [...names.slice(0, 4), `${names.length - 4} others`] : names;
  return new Intl.ListFormat(LOCALE).format(shown);
}

/** @param {string} text @param {number} length */
export function shorten(text, length) {
  return text.length > length ? `${text.slice(0, length - 1)}…` : text;
}

/** A member's name, or the start of its address, as the overview has it. Names have at most 20 letters. @param {string} title */
export function shortName(title) {
  return title.length > 20 ? title.slice(0, 8) : title;
}

/** @param {{name: string}} a @param {{name: string}} b */
export function byName(a, b) {
  return a.name.localeCompare(b.name, LOCALE, { numeric: true });
}

/** @param {number} amount */
export const isOrAre = (amount) => (amount === 1 ? "is" : "are");

/** How long an alert waits, if that is set. @param {number | null} [seconds] */
export const after = (seconds) => (seconds === 0 ? "at once" : seconds ? `after ${interval(seconds)}` : "");
