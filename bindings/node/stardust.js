// Stardust, an object database in one file. stardust.d.ts documents what is here.
"use strict";

const { Database, Snapshot } = require("./lib/database");
const { StardustError } = require("./lib/errors");
const { Cancel, Stream } = require("./lib/handles");
const { c } = require("./lib/library");

const { abi_version: abiVersion, live_handles: liveHandles } = c;

module.exports = { Cancel, Database, Snapshot, StardustError, Stream, abiVersion, liveHandles };
