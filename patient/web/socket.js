// The WebSocket to the gateway. There is at most one, and a closed one reports nothing more.

/** @import { Bytes } from "./types.js" */

const OPEN_TIMEOUT_MS = 10_000;
const MAX_MESSAGE = 65_536;

/** @type {WebSocket | null} */
let socket = null;
let timeout = 0;

/**
 * @param {Bytes} statement Empty while pairing. It travels as the subprotocol, the only header that a page can set.
 * @param {(event: "opened" | "received" | "closed", bytes?: Uint8Array) => void} report
 */
export function dial(statement, report) {
  close();
  const fail = () => {
    close();
    report("closed");
  };
  const hex = Array.from(statement, (byte) => byte.toString(16).padStart(2, "0")).join("");
  socket = new WebSocket(`${location.origin.replace(/^http/, "ws")}/socket`, hex ? [hex] : []);
  socket.binaryType = "arraybuffer";
  socket.onopen = () => {
    clearTimeout(timeout);
    report("opened");
  };
  socket.onmessage = ({ data }) => report("received", new Uint8Array(data));
  socket.onclose = fail;
  timeout = setTimeout(fail, OPEN_TIMEOUT_MS);
}

/** @param {Bytes} bytes */
export function transmit(bytes) {
  for (let at = 0; at < bytes.length && socket?.readyState === WebSocket.OPEN; at += MAX_MESSAGE) {
    socket.send(bytes.subarray(at, at + MAX_MESSAGE));
  }
}

export function close() {
  clearTimeout(timeout);
  if (!socket) return;
  socket.onopen = socket.onmessage = socket.onclose = null;
  socket.close();
  socket = null;
}
