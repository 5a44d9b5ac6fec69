// Stardust, an object database in one file. stardust.d.ts documents what is here.
"use strict";

const { Database, Snapshot } = require("./lib/database");
const { StardustError } = require("./lib/errors");
const { Cancel, Stream } = require("./lib/handles");
const { c } = require("./lib/library");
const { liveHandles } = require("./lib/lifetime");

const { abi_version: abiVersion } = c;

module.exports = { Cancel, Database, Snapshot, StardustError, Stream, abiVersion, liveHandles };
