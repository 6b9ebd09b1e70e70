// Node-RED serves only the dashboard. Its editor is disabled because it would let any visitor run programs on this
// machine.
"use strict";

module.exports = {
  uiHost: process.env["BOARD_HOST"] ?? "127.0.0.1",
  uiPort: Number(process.env["BOARD_PORT"] ?? 1880),
  httpAdminRoot: false,
  credentialSecret: false,
  telemetry: { enabled: false },
  functionGlobalContext: { board: require("./board.cjs") },
};
