// Ticks once a second, also while nobody looks: browsers slow down the clocks of pages that are not in front, and alarms must sound there.
setInterval(() => postMessage(null), 1_000);
