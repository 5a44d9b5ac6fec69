// Prints the package.json of a release:
//
//   node manifest.js library linux-x64   that of a platform's library
//   node manifest.js binding dist        that of the binding, which lets npm pick one of the libraries in dist
"use strict";

const { existsSync } = require("node:fs");
const { join } = require("node:path");
const { PACKAGES } = require("./lib/name.js");
const source = require("./package.json");

/**
 * Only packed libraries are named, since "npm ci" refuses an optional dependency that exists nowhere.
 * @param {string} folder
 */
function ofBinding(folder) {
  const packed = Object.keys(PACKAGES).filter((platform) => existsSync(join(folder, `stardustdb-${platform}-${source.version}.tgz`)));
  const optionalDependencies = Object.fromEntries(packed.map((platform) => [PACKAGES[platform], source.version]));
  return { ...source, scripts: undefined, optionalDependencies };
}

/** @param {string} platform */
function ofLibrary(platform) {
  if (!PACKAGES[platform]) {
    throw new Error(`${platform} is none of ${Object.keys(PACKAGES).join(", ")}`);
  }
  const [os, cpu] = platform.split("-");
  return {
    name: PACKAGES[platform],
    version: source.version,
    description: `The C library of ${source.name} for ${platform}`,
    license: source.license,
    os: [os],
    cpu: [cpu],
    libc: os === "linux" ? ["glibc"] : undefined,
    preferUnplugged: true, // Yarn would leave it in a zip file, from which no library loads
  };
}

const [kind, argument] = process.argv.slice(2);
console.log(JSON.stringify(kind === "library" ? ofLibrary(argument) : ofBinding(argument), null, 2));
