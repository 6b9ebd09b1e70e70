// A worker that ticks every second. Browsers throttle timers in background tabs, where alarms must still sound.
setInterval(() => postMessage(null), 1_000);
