// Node with a bucket's URL.
"use strict";

const assert = require("node:assert/strict");
const { randomBytes } = require("node:crypto");
const { join } = require("node:path");
const { test } = require("node:test");
const { Database } = require("../../../bindings/node/stardust");

test("only create makes a database, and two machines see each other's writes", async () => {
  await assert.rejects(Database.open("s3://lab/node"), { reason: "no_database" });
  const one = await Database.open("s3://lab/node", { create: true });
  process.env.XDG_CACHE_HOME = join(process.env.HOME, "elsewhere");
  const two = await Database.open(new URL("s3://lab/node"), { cacheSize: 10_000_000 });
  for (const size of [10, 10, 3_000_000]) {
    const data = randomBytes(size);
    await one.writeFile("/file", data);
    assert.deepEqual(await two.readFile("/file"), data);
    assert.deepEqual(await two.readFile("/file"), data); // now from memory, where a stale answer would come from
    await two.atomically(async (tx) => tx.writeFile("/size", String((await tx.stat("/file")).size)));
    assert.equal(await one.readFile("/size", "utf8"), String(size));
  }
  one.close();
  await two.closeAsync();
});

test("storageOptions take the place of the environment", async () => {
  const storageOptions = { key: process.env.AWS_ACCESS_KEY_ID, secret: "wrong" };
  await assert.rejects(Database.open("s3://lab/node", { storageOptions }), { reason: "access_denied" });
  await assert.rejects(Database.open("s3://lab/node", { storageOptions: { endpoint_url: "http://127.0.0.1:1" }, outageTimeout: 0 }), { reason: "not_local" });
});
