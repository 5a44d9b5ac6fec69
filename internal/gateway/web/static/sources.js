// What the list can show: a folder, which the server sorts, and what was deleted.
import { client } from './api.js';
import { count, facts, size } from './dom.js';
import { pageSize } from './list.js';
import { addressOf, join, nameOf, pagedAt, parentOf } from './state.js';
import { labels, labelsToSelect, memberOf } from './values.js';

/** @typedef {import('./list.js').Item} Item */
/** @typedef {{sort: 'name' | 'size' | 'time', descending: boolean}} Order */
/** @typedef {{offset: number, find: string, signal: AbortSignal}} Part the page to begin with, and a path whose row is wanted */
/**
 * @typedef {object} Content
 * @property {import('./list.js').Source} source
 * @property {Item[]} items of the page that was asked for
 * @property {number} folders how many rows are folders, which come first
 * @property {string} totals
 * @property {string[]} [columns] the attributes that each item has values of
 * @property {import('./reading.js').Reading} [reading] what a search's text was taken for
 * @property {import('./uncompared.js').Uncompared[]} [uncompared]
 * @property {number} [position] of the path to find
 * @property {number} [revision] that it shows
 */

const mostNames = 10_000; // in one request
const mostDeleted = 10_000;

/** @param {import('./state.js').Place} place @param {Order} order @param {Part} part @returns {Promise<Content>} */
export async function folder({ path, at }, order, { offset, find, signal }) {
  /** @param {import('../../../../client/typescript/src/index.js').Listing} listing @returns {Item[]} */
  const items = listing => listing.entries.map(({ name, kind, size, modified, symlink, attributes }) =>
    ({ name, kind, size, symlink, time: modified, labels: memberOf(attributes, labels), path: join(path, name), href: addressOf(join(path, name), at) }));
  const select = labelsToSelect();
  const first = await client.listing(path, { ...order, at, offset, select, limit: pageSize, find: parentOf(find) === path ? nameOf(find) : '', signal });
  if (first.node.kind === 'file') throw new Error('This is a file, not a folder.');
  const same = { ...order, at: pagedAt(first.revision) }, files = first.count - first.directories;
  /** @param {number} from @param {number} to */
  const paths = async (from, to) => {
    const all = [], prefix = path && `${path}/`;
    if (from >= offset && to <= offset + first.entries.length) return first.entries.slice(from - offset, to - offset).map(entry => prefix + entry.name);
    for (let i = from; i < to; i += mostNames) {
      for (const name of (await client.listing(path, { ...same, offset: i, limit: Math.min(mostNames, to - i), names: true })).names ?? []) all.push(prefix + name);
    }
    return all;
  };
  return {
    source: { count: first.count, paths, page: async offset => items(await client.listing(path, { ...same, offset, select, limit: pageSize })) },
    items: items(first), folders: first.directories, position: first.position, revision: first.revision,
    totals: facts(first.directories > 0 && count(first.directories, 'folder'), files > 0 && count(files, 'file'), files > 0 && size(first.bytes)),
  };
}

const names = new Intl.Collator([], { numeric: true });

/** @param {Item[]} all @param {Order} order @param {Part} part @param {string} totals @returns {Content} */
export function inMemory(all, { sort, descending }, { offset, find }, totals, foldersFirst = true) {
  /** @param {Item} item */
  const rank = item => ({ name: 0, size: item.size ?? 0, time: Date.parse(item.time ?? '') || 0 })[sort];
  /** @param {Item} item */
  const group = item => Number(!foldersFirst || item.kind === 'file');
  all.sort((a, b) => group(a) - group(b) || (descending ? -1 : 1) * (rank(a) - rank(b) || names.compare(a.name, b.name)));
  const found = all.findIndex(item => item.path === find);
  return {
    position: found < 0 ? undefined : found,
    source: { count: all.length, page: async from => all.slice(from, from + pageSize), paths: async (from, to) => all.slice(from, to).map(item => item.path) },
    items: all.slice(offset, offset + pageSize), folders: all.filter(item => !group(item)).length, totals,
  };
}

/** Says where a path is beneath a folder; nothing for its own children. @param {string} path @param {string} top */
export const where = (path, top) => parentOf(path) !== top && `in ${join(parentOf(path).slice(top.length))}`;

/**
 * @param {import('./state.js').Place} place @param {Order} order @param {Part} part
 * @param {((path: string) => unknown) | null} restore null for who may not
 */
export async function deleted({ path: top }, order, part, restore) {
  const { deleted, complete, revision } = await client.deleted(top, { limit: mostDeleted, signal: part.signal });
  const all = deleted.map(one => {
    const path = join(one.path), note = facts(where(path, top), one.author && `by ${one.author}`);
    return { path, name: nameOf(path), kind: one.kind, size: one.size ?? 0, time: one.time, note, href: addressOf(join(one.from), one.at), restore: restore ? () => restore(path) : undefined };
  });
  const totals = `${complete ? '' : 'The latest '}${count(all.length, 'deleted item')}`;
  return { ...inMemory(all, order, part, totals, false), revision };
}
