// Hooks that keep the page up to date.
//
// Only the overview is polled. Every other request is repeated when something in the overview changes, such as the
// height or the minute. So a hidden tab, or a node that is down, gets no other requests.

import { ask, session } from "./api.js";
import { Problem, createContext, html, useContext, useEffect, useRef, useState } from "./ui.js";

/** @import { Failure } from "./api.js" */
/** @import { Overview } from "./types.js" */

export const POLL_MS = 1000;
export const PUBLIC_POLL_MS = 10000;
/** An overview of this age says nothing about the present, for example after the computer has slept. */
const OLD_MS = 4000;
const RETRY_MS = 3000;
/** Gives the last overview to all views. @type {ReturnType<typeof createContext<Overview & {canWrite: boolean}>>} */
export const OverviewContext = createContext();
export const useOverview = () => useContext(OverviewContext);

/**
 * @typedef {object} Live
 * @property {Overview | null} overview the last one that the node has sent
 * @property {number} receivedAt by the browser's clock
 * @property {boolean} isFresh whether the overview describes the present
 * @property {Failure | null} error of the last request
 * @property {string | null} [token] with which the overview was fetched
 */

/**
 * Calls what `start` returns: at once, every `ms`, and when the tab is shown. It starts anew when `key` changes.
 * @param {number} ms @param {unknown} key @param {(hasEnded: () => boolean) => () => void} start
 */
function useRepeated(ms, key, start) {
  useEffect(() => {
    let hasEnded = false;
    const poll = start(() => hasEnded);
    poll();
    const timer = setInterval(poll, ms);
    document.addEventListener("visibilitychange", poll);
    return () => {
      hasEnded = true;
      clearInterval(timer);
      document.removeEventListener("visibilitychange", poll);
    };
  }, [key]);
}

/** @param {string | null} token @returns {Live} */
export function useLive(token) {
  const [live, setLive] = useState(
    /** @type {Live} */ ({ overview: null, receivedAt: 0, isFresh: false, error: null }),
  );
  useRepeated(POLL_MS, token, (hasEnded) => {
    /** @type {number | null} */
    let after = null;
    let isAsking = false;
    return async () => {
      setLive((old) => {
        const isOld = document.hidden || Date.now() - old.receivedAt > OLD_MS;
        return old.isFresh && isOld ? { ...old, isFresh: false } : old;
      });
      // Traffic that nobody has watched is not shown later.
      if (document.hidden) after = null;
      if (document.hidden || isAsking) return;
      isAsking = true;
      try {
        /** @type {Overview} */
        const overview = await ask(after === null ? "overview" : `overview?after=${after}`);
        after = overview.last_id;
        if (!hasEnded()) setLive({ overview, receivedAt: Date.now(), isFresh: true, error: null, token });
      } catch (error) {
        after = null;
        if (!hasEnded() && token === session.token) {
          setLive((old) => ({ ...old, isFresh: false, error: /** @type {Failure} */ (error) }));
        }
      }
      isAsking = false;
    };
  });
  return live;
}

/** One entry for each `useAnswer` on the screen whose last request got no answer. @type {Set<{path: string}>} */
const unanswered = new Set();

/** The paths for which the screen has only an old answer, or none. */
export const listUnanswered = () => [...unanswered].map((request) => request.path);

/**
 * The answer to a GET, which is repeated whenever `version` changes. The old answer stays until a new one comes.
 * A request that gets no answer is repeated soon, and until then the top of the page says so.
 * `replace` takes a newer answer that a POST has brought. `problem` shows the error.
 * @param {string | null} path null asks nothing
 * @param {unknown} version
 * @returns {{answer: any, error: Failure | null, problem: object, replace: (answer: object) => void}}
 */
export function useAnswer(path, version) {
  const nothing = { path, answer: null, error: /** @type {Failure | null} */ (null) };
  const [state, setState] = useState(nothing);
  const { answer, error } = state.path === path ? state : nothing;
  // Answers can overtake each other, so requests are numbered.
  const count = useRef({ sent: 0, shown: 0 }).current;

  /** @param {number} number @param {any} answer @param {Failure | null} error */
  function show(number, answer, error = null) {
    if (number < count.shown) return;
    count.shown = number;
    setState((old) => ({ path, answer: error && old.path === path ? old.answer : answer, error }));
  }
  function send() {
    if (path === null) return;
    const number = ++count.sent;
    ask(path).then(
      (answer) => show(number, answer),
      (error) => show(number, null, error),
    );
  }
  useEffect(send, [path, version]);

  const isUnanswered = Boolean(error?.isUnanswered);
  const retry = Math.floor(useOverview().time / RETRY_MS);
  useEffect(() => {
    if (isUnanswered && count.shown === count.sent) send();
  }, [retry]);
  useEffect(() => {
    if (!isUnanswered || path === null) return;
    const request = { path };
    unanswered.add(request);
    return () => unanswered.delete(request);
  }, [path, isUnanswered]);

  return {
    answer,
    error,
    problem: html`<${Problem} error=${error} />`,
    replace: (answer) => show(++count.sent, answer),
  };
}

/**
 * The answer to a GET, which is repeated every so many seconds, when one of `inputs` changes, and on `refresh`.
 * @param {string | null} path @param {number} seconds @param {unknown[]} inputs
 */
export function usePolled(path, seconds, ...inputs) {
  const [refreshes, setRefreshes] = useState(0);
  const version = [Math.floor(useOverview().time / 1000 / seconds), refreshes, ...inputs].join();
  return { ...useAnswer(path, version), refreshes, refresh: () => setRefreshes((it) => it + 1) };
}

/** The newest answer to a GET, for a page that has no overview. @param {string} path */
export function usePublic(path) {
  const [state, setState] = useState({
    answer: /** @type {any} */ (null),
    answeredPath: "",
    error: /** @type {Failure | null} */ (null),
    receivedAt: 0,
  });
  useRepeated(PUBLIC_POLL_MS, path, (hasEnded) => () => {
    // Drawing again shows that an answer has grown old.
    setState((old) => ({ ...old }));
    if (document.hidden) return;
    ask(path).then(
      (answer) => hasEnded() || setState({ answer, answeredPath: path, error: null, receivedAt: Date.now() }),
      (error) => hasEnded() || setState((old) => ({ ...old, error })),
    );
  });
  return state;
}

/** The answer to a GET, which is repeated with each block and each seal. @param {string | null} path */
export function useChain(path) {
  const { height, seal } = useOverview();
  return usePolled(path, 30, height, seal?.index);
}
