// The file name of the C library on this system.
"use strict";

/** @type {Record<string, string>} */
const names = { win32: "stardust.dll", darwin: "libstardust.1.dylib" };

exports.NAME = names[process.platform] ?? "libstardust.so.1";
