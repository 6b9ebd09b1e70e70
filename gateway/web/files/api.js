// The API client. Each operation is at /api/NAME, and is the same one that `gateway ... --json` uses.

import { show } from "./dialog.js";
import { h } from "./dom.js";
import { isKnown, localised, t } from "./words.js";

/** Request timeout in milliseconds; a test broadcast may take a minute. */
const TIMEOUT_MS = 90_000;

/** A failed API request. */
export class Refused extends Error {
  /** @param {string} code @param {string} said @param {string} [summary] the message without CLI advice */
  constructor(code, said, summary = said) {
    super(isKnown(`refused.${code}`) ? t(`refused.${code}`) : localised(summary.slice(0, 300)));
    this.code = code;
    this.said = said;
    this.summary = summary;
  }
}

/** Credentials for a single request. @typedef {{name: string, pin: string}} Login */

/**
 * Prompts for a name and PIN after inactivity, then runs the action as that user.
 * @type {(act: (login?: Login) => Promise<any>) => Promise<any>}
 */
let reauthenticate = async () => undefined;
/** @param {typeof reauthenticate} asks */
export function setReauthentication(asks) {
  reauthenticate = asks;
}

/**
 * Sends an HTTP request and returns its JSON response.
 * @param {string} path
 * @param {unknown} [body] omit for a GET request
 * @returns {Promise<any>}
 */
export async function call(path, body) {
  const sent = body === undefined ? {} : {
    method: "POST",
    headers: { "content-type": body instanceof Blob ? body.type : "application/json" },
    body: body instanceof Blob ? body : JSON.stringify(body),
    signal: AbortSignal.timeout(TIMEOUT_MS),
  };
  let response;
  try {
    response = await fetch(path, sent);
  } catch {
    throw new Refused("not_reached", t("not_reached"));
  }
  const text = await response.text();
  let answer;
  try {
    answer = text === "" ? null : JSON.parse(text);
  } catch {
    // This is a reverse proxy's error page.
    if (response.status >= 502) throw new Refused("not_reached", t("not_reached"));
    answer = { code: "failed", error: text };
  }
  if (!response.ok) throw new Refused(answer?.code ?? "failed", answer?.error ?? response.statusText, answer?.summary);
  if (response.headers.get("vitalward-replica") === "lagging") {
    await show(t("second"), (close) => [h("p", { class: "warning" }, t("second.lacks_change")), h("button", { onclick: close }, t("ok"))]);
  }
  return answer;
}

/**
 * Runs an API operation, prompting for a name and PIN if the gateway requires them.
 * @param {string} verb
 * @param {Record<string, unknown>} [fields]
 * @param {Login} [login] credentials for this request only
 * @returns {Promise<any>}
 */
export function ask(verb, fields = {}, login = undefined) {
  return withReauthentication((shown = login) => call(`/api/${verb}`, shown ? { ...fields, login: shown } : fields));
}

/**
 * Runs an action. If the session has been idle too long, re-authenticates the user and retries.
 * @param {(login?: Login) => Promise<any>} act receives credentials if a different user authenticated
 * @returns {Promise<any>}
 */
export async function withReauthentication(act) {
  try {
    return await act();
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "show_again") throw error;
    return reauthenticate(act);
  }
}
