// Finds and loads the C library.
"use strict";

const { existsSync } = require("node:fs");
const { join } = require("node:path");
const koffi = require("koffi");
const { NAME, PACKAGES } = require("./name.js");

const PLATFORM = `${process.platform}-${process.arch}`;

/** Returns the library that was packed from a clone, else that of this platform's package, else nothing. */
function installed() {
  const bundled = join(__dirname, "..", "native", PLATFORM, NAME);
  if (existsSync(bundled)) {
    return bundled;
  }
  try {
    return PACKAGES[PLATFORM] && require.resolve(`${PACKAGES[PLATFORM]}/${NAME}`);
  } catch {
    return undefined;
  }
}

function lacksGlibc() {
  if (process.platform !== "linux") {
    return false;
  }
  const report = /** @type {{header: {glibcVersionRuntime?: string}}} */ (process.report.getReport());
  return !report.header.glibcVersionRuntime;
}

/** Loads the library that STARDUST_LIBRARY names, else the installed one, else the system's. */
exports.load = function load() {
  const path = process.env.STARDUST_LIBRARY || installed();
  try {
    return koffi.load(path ?? NAME);
  } catch (cause) {
    if (lacksGlibc()) {
      throw new Error(`${cause}; musl, as on Alpine, cannot load a library written in Go: use an image with glibc`, { cause });
    }
    if (path) {
      throw cause;
    }
    const advice = PACKAGES[PLATFORM]
      ? `install the optional dependency ${PACKAGES[PLATFORM]}`
      : `no package has the library for ${PLATFORM}, so build it`;
    throw new Error(`${cause}; ${advice}, or name a library in STARDUST_LIBRARY`, { cause });
  }
};
