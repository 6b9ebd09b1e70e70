// Loads the Rust client and passes commands to it. The byte layout is described in patient/phone/src/abi.rs.

/** @import { Command, Effect } from "./types.js" */
/** @typedef {(command: Command, payload?: Uint8Array) => Effect[]} Core */
/** @typedef {{memory: WebAssembly.Memory, buffer(length: number): number, step(length: number, wall: bigint, monotonic: bigint): number}} Exports */

const SEED = 32;

/**
 * Returns a monotonic clock that also counts the time in which the phone was suspended, as `performance.now` may not.
 * @returns {() => number}
 */
function monotonicClock() {
  let [elapsed, steady, wall] = [0, performance.now(), Date.now()];
  return () => {
    const before = { steady, wall };
    [steady, wall] = [performance.now(), Date.now()];
    const [ran, passed] = [steady - before.steady, wall - before.wall];
    elapsed += passed > ran + 1000 ? passed : ran;
    return Math.floor(elapsed);
  };
}

/** Copies the part that starts at `at`. @param {ArrayBuffer} buffer @param {number} at */
function part(buffer, at) {
  return new Uint8Array(buffer.slice(at + 4, at + 4 + new DataView(buffer).getUint32(at, true)));
}

/** Creates a client from the response for phone.wasm. @param {Response} response @returns {Promise<Core>} */
export async function load(response) {
  const { instance } = await WebAssembly.instantiate(await response.arrayBuffer());
  const { memory, buffer, step } = /** @type {Exports} */ (instance.exports);
  const monotonic = monotonicClock();
  return (command, payload = new Uint8Array()) => {
    const json = new TextEncoder().encode(JSON.stringify(command));
    const length = SEED + json.length + payload.length;
    const address = buffer(length);
    const request = new Uint8Array(memory.buffer, address, length);
    request.set(crypto.getRandomValues(new Uint8Array(SEED)));
    request.set(json, SEED);
    request.set(payload, SEED + json.length);
    const answer = step(json.length, BigInt(Date.now()), BigInt(monotonic()));
    if (answer === 0) throw new Error("the client rejected a malformed command");
    const parts = part(memory.buffer, answer).buffer;
    const effects = [];
    for (let at = 0; at < parts.byteLength;) {
      const effect = part(parts, at);
      const bytes = part(parts, at + 4 + effect.length);
      effects.push({ ...JSON.parse(new TextDecoder().decode(effect)), payload: bytes });
      at += 8 + effect.length + bytes.length;
    }
    return effects;
  };
}
