// ESLint configuration for the browser scripts and their tests.
import js from "@eslint/js";

const browser = ["document", "window", "location", "history", "navigator", "localStorage", "fetch", "console", "setTimeout", "setInterval", "performance",
  "requestAnimationFrame", "matchMedia", "getComputedStyle", "addEventListener", "removeEventListener", "scrollTo", "scrollY", "innerHeight", "innerWidth",
  "devicePixelRatio", "EventSource", "WebSocket", "AudioContext", "OscillatorNode", "GainNode", "FormData", "URLSearchParams", "btoa", "Element", "Node", "process",
  "AbortSignal", "clearInterval", "postMessage", "Worker", "ResizeObserver", "HTMLElement", "URL", "dispatchEvent", "PopStateEvent", "Intl", "Blob",
  "crypto", "clearTimeout", "FileReader", "IntersectionObserver", "TextEncoder", "Notification", "TextDecoder", "WebAssembly", "indexedDB", "atob",
  "BroadcastChannel", "AbortController", "queueMicrotask", "Comment", "self", "caches", "Request"];

export default [
  js.configs.recommended,
  {
    languageOptions: { ecmaVersion: 2024, sourceType: "module", globals: Object.fromEntries(browser.map((name) => [name, "readonly"])) },
    rules: {
      eqeqeq: "error", "no-eval": "error", "no-implied-eval": "error", "no-new-func": "error", "no-script-url": "error", 
      "no-var": "error", "prefer-const": "error", "no-unused-vars": ["error", { args: "all", argsIgnorePattern: "^_$" }], "no-promise-executor-return": "off",
      "no-restricted-properties": ["error", { property: "innerHTML", message: "user input must never be parsed as HTML; use textContent" }, { property: "outerHTML" }, { property: "insertAdjacentHTML" }],
      complexity: ["error", 22],
    },
  },
  { files: ["**/*.cjs"], languageOptions: { sourceType: "commonjs" } },
];
