// The names of the C library, and of the packages that hold it.
"use strict";

/** @type {Record<string, string>} */
const names = { win32: "stardust.dll", darwin: "libstardust.2.dylib" };

/** The library's file name on this system. */
exports.NAME = names[process.platform] ?? "libstardust.so.2";

/**
 * The package with the library, for each platform that a release has one for.
 * @type {Record<string, string | undefined>}
 */
exports.PACKAGES = Object.fromEntries(
  ["darwin-arm64", "darwin-x64", "linux-arm64", "linux-x64", "win32-x64"].map((platform) => [platform, `@stardustdb/${platform}`]),
);
