// Answers the steps of cases_test.go.
"use strict";

const { readFileSync } = require("node:fs");
const { Database, StardustError } = require("stardust");

const db = new Database(process.argv[2]);
const view = (revision) => (revision ? db.asOf(revision) : db);

async function find(path, filter, options) {
  const found = [];
  for await (const match of db.find(path, JSON.parse(filter), JSON.parse(options))) found.push(match.attributes);
  return found;
}

const operations = {
  find,
  attributes: (path, revision) => view(revision).attributes(path),
  patch: (path, patch, expected) => db.patch(path, JSON.parse(patch), { expectedRevision: Number(expected) }),
  tag: (name, revision) => db.setTag(name, revision),
  untag: (name) => db.removeTag(name),
  tags: async () => Object.fromEntries((await db.tags()).map((tag) => [tag.name, tag.revision])),
  import: async (from, into) => (await db.importAsync(from, into)).files,
  export: async (path, to, revision) => (await view(revision).exportAsync(path, to)).files,
};

async function main() {
  for (const line of readFileSync(process.argv[3], "utf8").split("\n").slice(0, -1)) {
    const [operation, ...values] = line.split("\t");
    try {
      console.log(JSON.stringify((await operations[operation](...values)) ?? null));
    } catch (error) {
      if (!(error instanceof StardustError)) throw error;
      console.log(error.status);
    }
  }
  await db.closeAsync();
}

main();
