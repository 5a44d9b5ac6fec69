// Taking things back. History keeps what was, so that this is only to bring it here
// again, which is a commit like any other.
import * as api from './api.js';
import { client } from './api.js';

const trim = path => path.replace(/^\/+/, '');

// removal removes files and directories, and returns what brings them back.
export async function removal(paths, remove) {
  const { lastRevision } = await client.info();
  await remove();
  return async () => {
    for (const path of paths) {
      const gone = (await client.history(path, lastRevision, { entity: true })).at(-1).until;
      await client.copy({ from: path, at: gone - 1, to: path });
    }
  };
}

// directory brings back a directory that was there at a revision, with those above it
// that are gone as well.
export async function directory(path, revision) {
  const names = path.split('/');
  for (let i = 1; i <= names.length; i++) {
    const top = names.slice(0, i).join('/');
    const there = await api.file(top).then(() => true, error => { if (error.http === 404) return false; throw error; });
    if (!there) return client.copy({ from: top, at: revision, to: top });
  }
}

// commit takes back what one commit did. What somebody changed since then stays, and is
// named.
export async function commit(revision) {
  const [one] = await client.commits('', { before: revision + 1, limit: 1 });
  if (one?.revision !== revision) throw new Error('You see only a part of what it did.');
  if (one.more) throw new Error('It did too much to take back at once: go to the revision before it, and restore from there.');
  const did = (action, kind) => one.changes.filter(change => change.action === action && (!kind || change.kind === kind)).map(change => ({ path: trim(change.path), from: trim(change.from ?? '') }));
  const made = did('created', 'file'), changed = did('changed');
  for (const { path } of [...made, ...changed]) {
    const now = await api.file(path, 0).catch(error => { if (error.http === 404) return null; throw error; });
    if (now?.revision !== revision) throw new Error(`${path} has changed since then: look at its versions.`);
  }
  if (made.length) await client.removeAll(made.map(({ path }) => path));
  for (const { path } of did('created', 'directory').sort((a, b) => b.path.length - a.path.length)) {
    await client.remove(path).catch(error => { if (error.code !== 'not_empty' && error.http !== 404) throw error; }); // others use it
  }
  for (const { path, from } of did('moved').reverse()) await client.move({ from: path, to: from });
  for (const { path } of changed) await client.copy({ from: path, at: revision - 1, to: path, replace: true });
  const removed = did('removed');
  for (const { path } of removed.filter(({ path }) => !removed.some(other => path.startsWith(`${other.path}/`)))) await client.copy({ from: path, at: revision - 1, to: path });
}
