// Whether the node can run monitors. A coin's build cannot, so its page must not speak of them.

import { SCREENS } from "./screens.js";

export const HAS_MONITORS = SCREENS.some((it) => it.id === "monitors");

/** @param {string} text @param {string} [otherwise] */
export const withMonitors = (text, otherwise = "") => (HAS_MONITORS ? text : otherwise);
