// Reports to the gateway that this page can sound alarms. The gateway warns when no screen or phone can.

import { call } from "./api.js";
import { isMonitoring, now } from "./live.js";
import { isOn } from "./sound.js";

/** Interval between reports in milliseconds, a third of the time for which the gateway relies on one. */
const INTERVAL_MS = 10_000;

let last = -Infinity;

/** Sends a report if one is due. A page without a working event stream would sound no alarm, so it sends none. */
export function reportAudible() {
  if (!isOn() || !isMonitoring() || now() - last < INTERVAL_MS) return;
  last = now();
  call("/api/report_audible", {}).catch(() => undefined);
}
