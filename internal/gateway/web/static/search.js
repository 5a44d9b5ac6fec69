// What a search finds. The server reads the typed text, and gives the matches of one revision, a part at a time.
import { address, client, inZone, zone } from './api.js';
import { facts } from './dom.js';
import { pageSize } from './list.js';
import { inMemory, where } from './sources.js';
import { addressOf, join, pagedAt } from './state.js';
import { outOfOrder } from './uncompared.js';
import { labels, labelsToSelect, memberOf, parse } from './values.js';

/** @typedef {import('./list.js').Item} Item */
/** @typedef {import('./state.js').Place} Place */
/** @typedef {{attribute: string, descending: boolean}} AttributeOrder */

// Matches in the first request, and the most in a later one.
const firstMatches = 1000, mostMatches = 10_000;
const fields = { name: '$name', size: '$size', time: '$modified' };

/** @param {Place} place @param {AbortSignal} [signal] */
const conditionsOf = ({ path, query, at }, signal) => inZone(() => client.conditions(path, query, { at, zone, asWords: true, looseAccents: true, signal }));

/** Returns the folders that have what a search leaves out, such as the label of labels!=keep. @param {Place} place */
export async function excludedFolders(place) {
  const folders = new Set(), { exclusions = [] } = await conditionsOf(place);
  for (const condition of exclusions) {
    for await (const { path } of client.find(place.path, {}, { where: [condition], kind: 'directory', looseAccents: true, zone })) folders.add(join(place.path, path));
  }
  return folders;
}

/** Returns one answer of /v1/search, whose numbers keep their digits. @param {string} top @param {object} query @param {AbortSignal} [signal] */
async function searchPage(top, query, signal) {
  const answer = await client.request(address('search', top, query), { signal });
  const page = /** @type {{found: import('../../../../client/typescript/src/index.js').Found[], complete: boolean, next?: string}} */ (parse(await answer.text()));
  if (!page.complete && !page.next) throw new Error('The search takes too long. Search in a smaller folder.');
  return page;
}

/** The matches that have been read so far. A cursor cannot skip, so they are always the first ones. */
class Matches {
  /** @type {Item[]} */
  items = [];
  isComplete = false;
  #after = '';
  #reading = Promise.resolve();

  /** @param {Place} place @param {object} query of /v1/search @param {string[]} columns */
  constructor({ path, at }, query, columns) {
    this.top = path;
    this.at = at;
    this.query = query;
    this.columns = columns;
  }

  /** Returns some rows, after reading up to the last of them. @param {number} from @param {number} to @param {AbortSignal} [signal] */
  async slice(from, to, signal) {
    const read = async () => {
      while (this.items.length < to && !this.isComplete) await this.readMore(to - this.items.length, signal);
    };
    this.#reading = this.#reading.then(read, read);
    await this.#reading;
    return this.items.slice(from, to);
  }

  /** @param {number} wanted @param {AbortSignal} [signal] */
  async readMore(wanted, signal) {
    const limit = Math.min(Math.max(wanted, firstMatches), mostMatches);
    const page = await searchPage(this.top, { ...this.query, after: this.#after, limit }, signal);
    for (const { path: beneath, record, modified, symlink, attributes } of page.found) {
      const path = join(this.top, beneath);
      this.items.push({
        path, name: record.name, kind: record.kind, size: record.size, symlink, time: modified,
        note: facts(where(path, this.top)), href: addressOf(path, this.at),
        labels: this.columns.includes(labels) ? undefined : memberOf(attributes, labels),
        values: this.columns.map(name => [name, memberOf(attributes, name)]),
      });
    }
    this.#after = page.next ?? '';
    this.isComplete = page.complete;
  }
}

/**
 * @param {Place} place @param {import('./sources.js').Order} order @param {import('./sources.js').Part} part
 * @param {AttributeOrder | null} byAttribute replaces order, if the search asks for that attribute
 * @returns {Promise<import('./sources.js').Content>}
 */
export async function search(place, order, part, byAttribute) {
  const { offset, signal } = part;
  const reading = await conditionsOf(place, signal);
  const { attributes: columns, revision } = reading;
  const query = { where: reading.where, name: reading.name, words: reading.words, looseAccents: true, kind: reading.kind, zone, at: pagedAt(revision) };
  const chosen = byAttribute && columns.includes(byAttribute.attribute) ? byAttribute : null;
  const orderBy = `${(chosen ?? order).descending ? '-' : ''}${chosen?.attribute ?? fields[order.sort]}`;
  const matches = new Matches(place, { ...query, orderBy, select: [...columns, ...labelsToSelect()] }, columns);
  const items = await matches.slice(offset, offset + pageSize, signal);
  const count = matches.isComplete ? matches.items.length : await client.count(place.path, {}, { ...query, signal });
  const uncompared = [];
  if (reading.hasRange) {
    const others = new Matches(place, { ...query, uncompared: true, select: columns }, columns);
    uncompared.push({ items: await others.slice(0, firstMatches, signal), isComplete: others.isComplete, reason: 'could not be compared' });
  }
  if (chosen) {
    // Each type is sorted by itself, so in a long list the others are at one of its ends.
    const reversed = new Matches(place, { ...matches.query, orderBy: `${chosen.descending ? '' : '-'}${chosen.attribute}` }, columns);
    const ends = [...matches.items, ...await reversed.slice(0, Math.min(firstMatches, count - matches.items.length), signal)];
    const odd = outOfOrder([...new Map(ends.map(item => [item.path, item])).values()], columns.indexOf(chosen.attribute));
    uncompared.push({ items: odd, isComplete: matches.isComplete, reason: `could not be sorted by ${chosen.attribute}` });
  }
  const totals = `${count.toLocaleString()} found`;
  // The server orders names by their bytes. A few matches can have a folder's order instead, in which 2 comes before 10.
  if (matches.isComplete && count <= firstMatches && !chosen) return { ...inMemory(matches.items, order, part, totals), columns, reading, uncompared, revision };
  /** @type {import('./list.js').Source} */
  const source = {
    count,
    page: from => matches.slice(from, from + pageSize),
    paths: async (from, to) => (await matches.slice(from, to)).map(item => item.path),
  };
  return { source, items, folders: 0, totals, columns, reading, uncompared, revision };
}
