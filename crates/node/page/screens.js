// The screens that side products add to the page. The node serves a list of those that it has in place of this file.

/**
 * @typedef {object} Screen
 * @property {string} id its address after `#/`
 * @property {string} title
 * @property {Function} View
 * @property {string} [icon] for a screen that is wide and has a tab of its own. The others are in the tab Data
 * @property {Function} [HomeCard] its card on the first screen among friends, which gets the owner's `facts`
 * @property {Function} [GuestNote] what is shown below the login form
 */

/** @type {Screen[]} */
export const SCREENS = [];
