// The same seeded calls on a local directory, on a database, and in a transaction. Run by the tests of cmd/libstardust.
// STARDUST_LONG runs 1,000 seeds.
"use strict";

const assert = require("node:assert/strict");
const fs = require("node:fs");
const { tmpdir } = require("node:os");
const { dirname, join, relative } = require("node:path");
const { PassThrough, Readable } = require("node:stream");
const { text } = require("node:stream/consumers");
const { finished } = require("node:stream/promises");
const { test } = require("node:test");
const { Database } = require("./stardust");

const SEEDS = process.env.STARDUST_LONG ? 1000 : 20;
const STEPS = 25;

const refusal = (code) => Object.assign(new Error(code), { code });

/** A write makes missing directories, and gives EISDIR for a directory also with the flag x. */
const writing = (call) => (file, ...rest) => {
  if (!fs.existsSync(dirname(file))) fs.mkdirSync(dirname(file), { recursive: true });
  if (fs.statSync(file, { throwIfNoEntry: false })?.isDirectory()) throw refusal("EISDIR");
  return call(file, ...rest);
};

/** Is fs, but for the intended differences. */
const local = {
  ...fs.promises,
  createReadStream: fs.createReadStream,
  createWriteStream: writing(fs.createWriteStream),
  writeFile: writing(fs.promises.writeFile),
  appendFile: writing(fs.promises.appendFile),
  // Of two reasons to refuse a rename, a missing source comes first.
  rename: (from, to) => fs.promises.stat(from).then(() => fs.promises.rename(from, to)),
  // mkdir does not return the first directory that it has made.
  mkdir: (...values) => fs.promises.mkdir(...values).then(() => {}),
  // The code of rm for a directory is that of unlink.
  rm: (...values) => fs.promises.rm(...values).catch(({ code }) => Promise.reject(refusal(code.replace("ERR_FS_", "")))),
};

const large = () => Readable.from(Array(5).fill(Buffer.alloc(32 << 10, "61")), { objectMode: false });
const CONTENTS = [() => "6869", () => "", () => new Uint16Array([1, 2, 3]).subarray(1), () => ["68", "69"], () => Readable.from(["68", "69"]), large];

/** Yields steps: what was picked, and a call on some files beneath a top directory. Those for a local one may append. */
function* generate(seed, isLocal) {
  let state = seed * 7919;
  function pick(...all) {
    state = (state * 48271 + 11) % 2147483647;
    return all[Math.floor(state / 2147483647 * all.length)];
  }
  const path = () => pick("/a", "/a", "/b", "/d", "/d/a", "/d/é[1]", "/d/s", "/d/s/t", "/a/x");
  for (let step = 0; step < STEPS; step++) {
    const picked = {
      a: path(), b: path(), directory: pick("", "/d", "/d/", "/d/s", "/a"), content: pick(...CONTENTS), encoding: pick("utf8", "hex", "utf16le", undefined),
      flag: pick("w", undefined, "wx", ...isLocal ? ["a", "ax"] : []), recursive: pick(true, false), force: pick(true, false), start: pick(0, 1, 9), end: pick(2, 99, undefined),
    };
    const { a, b, directory, content, encoding, flag, recursive, force, start, end } = picked;
    const isAmbiguous = isLocal && (a.startsWith(`${b}/`) || b.startsWith(`${a}/`)); // a nested rename has several reasons to fail
    const write = (files, top) => files.writeFile(top + a, content(), { flag, encoding });
    const appending = [
      (files, top) => files.appendFile(top + a, "2b", { flag, encoding }),
      async (files, top) => {
        const stream = files.createWriteStream(top + a, { flags: flag, encoding });
        stream.write("6869");
        if (force) large().pipe(stream);
        else stream.close();
        await finished(stream);
        return stream.bytesWritten;
      },
    ];
    const call = pick(
      write, write, write, write, ...isLocal ? appending : [],
      (files, top) => files.readFile(top + a, { encoding }),
      async (files, top) => {
        const stream = files.createReadStream(top + a, { start, end, encoding });
        return [await text(stream), stream.bytesRead];
      },
      (files, top) => files.mkdir(top + a, { recursive }),
      (files, top) => files.rename(top + a, top + b).catch(({ code }) => Promise.reject(refusal(isAmbiguous ? "any of its reasons" : code))),
      (files, top) => files.rm(top + a, { recursive, force }),
      (files, top) => (force ? files.unlink(top + a) : files.rmdir(top + a)),
      async (files, top) => {
        const stats = await files.stat(top + a);
        return [stats.isFile() && stats.size, stats.isDirectory(), stats.isSymbolicLink(), Math.abs(stats.mtimeMs - stats.mtime) <= 1];
      },
      async (files, top) => (await files.readdir(top + directory, recursive ? { recursive } : encoding)).sort(),
      async (files, top) => {
        const entries = await files.readdir(top + directory, { recursive, withFileTypes: true });
        return entries.map((entry) => [relative(top, join(entry.parentPath ?? entry.path, entry.name)), entry.isFile()]).sort();
      },
      async (files, top) => {
        await files.readFile(top + a);
        await files.writeFile(`${top}/copy`, files.createReadStream(top + a));
      },
      async (files, top) => {
        const source = large();
        await Promise.all(["/x", "/y"].map((name) => files.writeFile(top + name, source.pipe(new PassThrough()))));
      },
    );
    yield { call, about: `seed ${seed}, step ${step}: ${call} ${JSON.stringify(picked)}` };
  }
}

async function outcome(call, ...values) {
  try {
    return { value: await call(...values) };
  } catch (error) {
    return { code: error.code ?? error };
  }
}

async function contentsOf(files, top) {
  const names = (await files.readdir(top, { recursive: true })).sort();
  return Promise.all(names.map(async (name) => [name, await outcome(() => files.readFile(`${top}/${name}`, "latin1"))]));
}

/** Runs a comparison for each seed, with a database and a local directory. */
function seeded(name, compare) {
  test(name, async (t) => {
    const directory = fs.mkdtempSync(join(tmpdir(), "stardust-"));
    const db = await Database.temporary();
    t.after(() => db.closeAsync());
    t.after(() => fs.rmSync(directory, { recursive: true }));
    for (let seed = 1; seed <= SEEDS; seed++) await compare(db, seed, join(directory, "top"));
  });
}

seeded("a database answers as a local directory does", async (db, seed, directory) => {
  const top = `/${seed}`;
  await Promise.all([db.mkdir(top), local.mkdir(directory)]);
  for (const { call, about } of generate(seed, true)) {
    assert.deepEqual(await outcome(call, db, top), await outcome(call, local, directory), about);
  }
  assert.deepEqual(await contentsOf(db, top), await contentsOf(local, directory), `seed ${seed}`);
  fs.rmSync(directory, { recursive: true });
});

seeded("a transaction answers as its database does", async (db, seed) => {
  const [outside, inside] = [`/${seed}/outside`, `/${seed}/inside`];
  await Promise.all([outside, inside].map((top) => db.mkdir(top, { recursive: true })));
  const steps = [];
  for (const { call, about } of generate(seed, false)) {
    steps.push({ call, about, want: await outcome(call, db, outside) });
  }
  // A refused edit ends its transaction, so each step that fails gets a transaction of its own.
  while (steps.length > 0) {
    const together = steps.splice(0, Math.max(steps.findIndex(({ want }) => want.code), 1));
    const [{ call, want, about }] = together;
    if (want.code) {
      assert.deepEqual(await outcome(() => db.atomically((tx) => call(tx, inside))), want, about);
      continue;
    }
    await db.transaction(async (tx) => {
      for (const step of together) assert.deepEqual(await outcome(step.call, tx, inside), step.want, step.about);
    }, { exclusive: seed % 2 === 0 });
  }
  assert.deepEqual(await contentsOf(db, inside), await contentsOf(db, outside), `seed ${seed}`);
});
