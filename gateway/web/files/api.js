// What the page asks the gateway for: the same requests as `gateway ... --json`, each at /api/ and its name.

import { isKnown, localised, t } from "./words.js";

/** Longest wait for an answer: a drill may take a minute. */
const LONGEST = 90_000;

/** The gateway did not do it. */
export class Refused extends Error {
  /** @param {string} code @param {string} said @param {string} [summary] without advice for the command line */
  constructor(code, said, summary = said) {
    super(isKnown(`refused.${code}`) ? t(`refused.${code}`) : localised(summary.slice(0, 300)));
    this.code = code;
    this.said = said;
    this.summary = summary;
  }
}

/** Who does something, for this once. @typedef {{name: string, pin: string}} Login */

/** Asks who is there after a screen was left alone, and does it in their name. @type {(act: (login?: Login) => Promise<any>) => Promise<any>} */
let whoIsThere = async () => undefined;
/** @param {typeof whoIsThere} asks */
export function askWhoIsThere(asks) {
  whoIsThere = asks;
}

/**
 * @param {string} path
 * @param {unknown} [body] absent: nothing is sent
 * @returns {Promise<any>}
 */
export async function call(path, body) {
  const sent = body === undefined ? {} : {
    method: "POST",
    headers: { "content-type": body instanceof Blob ? body.type : "application/json" },
    body: body instanceof Blob ? body : JSON.stringify(body),
    signal: AbortSignal.timeout(LONGEST),
  };
  let response;
  try {
    response = await fetch(path, sent);
  } catch {
    throw new Refused("not_reached", t("not_reached"));
  }
  const text = await response.text();
  let answer = null;
  try {
    answer = text === "" ? null : JSON.parse(text);
  } catch {
    answer = { code: "failed", error: text };
  }
  if (!response.ok) throw new Refused(answer?.code ?? "failed", answer?.error ?? response.statusText, answer?.summary);
  return answer;
}

/**
 * Asks for something by its verb. Whoever is asked who they are first shows it, and then it is done.
 * @param {string} verb
 * @param {Record<string, unknown>} [fields]
 * @param {Login} [login] in whose name, for this once
 * @returns {Promise<any>}
 */
export function ask(verb, fields = {}, login = undefined) {
  return attended((shown = login) => call(`/api/${verb}`, shown ? { ...fields, login: shown } : fields));
}

/**
 * Does something; at a screen that was left alone once more, when somebody has shown who they are.
 * @param {(login?: Login) => Promise<any>} act gets a login if that is not who is signed in
 * @returns {Promise<any>}
 */
export async function attended(act) {
  try {
    return await act();
  } catch (error) {
    if (!(error instanceof Refused) || error.code !== "show_again") throw error;
    return whoIsThere(act);
  }
}
