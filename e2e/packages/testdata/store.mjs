// Stores the file of the first argument in a new database, and reads it back into that of the second.
// A third argument names the database.
import { readFile, writeFile } from "node:fs/promises";
import { Database } from "stardustdb";

const [from, to, database = "node.stardust"] = process.argv.slice(2);

const first = await Database.open(database, { create: true });
await first.writeFile("/file", await readFile(from));
await first.closeAsync();

const second = await Database.open(database);
await writeFile(to, await second.readFile("/file"));
await second.closeAsync();
