// Node-RED as a dashboard alone: whoever reached its editor could run programs on this machine.
"use strict";

module.exports = {
  uiHost: process.env["BOARD_HOST"] ?? "127.0.0.1",
  uiPort: Number(process.env["BOARD_PORT"] ?? 1880),
  httpAdminRoot: false,
  credentialSecret: false,
  telemetry: { enabled: false },
  functionGlobalContext: { board: require("./board.cjs") },
};
