// Paths are relative to the root of the repository, where `check` runs eslint.

const globals = require("globals");

const MARKUP = "/^(innerHTML|outerHTML|insertAdjacentHTML|dangerouslySetInnerHTML)$/";

module.exports = [
  { ignores: ["**/vendor/"] },
  require("@eslint/js").configs.recommended,
  {
    rules: {
      eqeqeq: "error",
      "max-lines": ["error", 500],
      "no-var": "error",
      "prefer-const": ["error", { destructuring: "all" }],
    },
  },
  {
    files: ["{crates,programs}/*/page/*.js"],
    languageOptions: { globals: globals.browser },
    rules: {
      "no-restricted-syntax": [
        "error",
        {
          selector: `Identifier[name=${MARKUP}], TemplateElement[value.raw=/innerHTML/i]`,
          message: "What users write must stay text.",
        },
      ],
    },
  },
  // The test runs in Node, and hands functions to the browser.
  { files: ["tests/**/*.cjs"], languageOptions: { globals: { ...globals.node, ...globals.browser } } },
];
