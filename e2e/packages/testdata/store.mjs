// Stores the file of the first argument in a new database, and reads it back into that of the second.
import { readFile, writeFile } from "node:fs/promises";
import { Database } from "stardustdb";

const first = await Database.open("node.stardust");
await first.writeFile("/file", await readFile(process.argv[2]));
await first.closeAsync();

const second = await Database.open("node.stardust");
await writeFile(process.argv[3], await second.readFile("/file"));
await second.closeAsync();
