// The type checker reports undefined names, because it knows the browser's.
module.exports = [require("@eslint/js").configs.recommended, {
  rules: {
    "no-undef": "off", "eqeqeq": "error", "no-eval": "error", "no-implied-eval": "error", "no-new-func": "error",
    "no-var": "error", "prefer-const": "error", "semi": "error", "max-len": ["error", 140],
    "no-restricted-properties": ["error", ...["innerHTML", "outerHTML", "insertAdjacentHTML"].map(property => ({ property }))],
  },
}];
