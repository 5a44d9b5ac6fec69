// Puts the C library for this machine into native/ while npm packs: the one that
// STARDUST_LIBRARY names, else a new one. With the argument "clean", it removes that again.
"use strict";

const { execFileSync } = require("node:child_process");
const { copyFileSync, mkdirSync, rmSync } = require("node:fs");
const { join } = require("node:path");
const { NAME } = require("./lib/name.js");

const native = join(__dirname, "native");
rmSync(native, { recursive: true, force: true });
if (process.argv[2] !== "clean") {
  const folder = join(native, `${process.platform}-${process.arch}`);
  mkdirSync(folder, { recursive: true });
  if (process.env.STARDUST_LIBRARY) {
    copyFileSync(process.env.STARDUST_LIBRARY, join(folder, NAME));
  } else {
    // Standard output is npm's, for the tarball's name.
    execFileSync("make", ["-C", join(__dirname, "..", ".."), "shared", `BUILD=${folder}`], { stdio: ["ignore", 2, 2] });
  }
}
