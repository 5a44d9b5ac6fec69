// What can be done to files and folders: each asks, does it, and says what came of it. Those
// that return a boolean return whether it was done.
import { address, client, makeFolder } from './api.js';
import { askName, cancelButton, confirmed, count, h, modal, put, say, sayBusy } from './dom.js';
import { explain } from './errors.js';
import { pickFolder } from './picker.js';
import { warning } from './reading.js';
import { go, join, nameOf, parentOf, place, within } from './state.js';
import { asTyped, elementsOf } from './typed.js';
import { isScalar, labels, memberOf, parse, valueOf } from './values.js';

/** @typedef {(paths: string[]) => Promise<string[]>} Recheck returns the paths that still count once a question is answered */

/** @type {Recheck} */
const keepAll = async paths => paths;

// What one request takes.
const mostPaths = 4096, mostPatched = 40_000, mostCharacters = 2e6;
const mostOfferedLabels = 12;
const patience = 400; // milliseconds, after which the page says what it waits for

/** @param {string[]} paths */
const describe = paths => (paths.length === 1 ? nameOf(paths[0]) || 'everything' : count(paths.length, 'item'));

/** Leaves out the paths that lie beneath others, as those of a search may. @param {string[]} paths */
export function outermost(paths) {
  const all = new Set(paths);
  /** @param {string} path @returns {boolean} */
  const covered = path => path.includes('/') && (all.has(parentOf(path)) || covered(parentOf(path)));
  return paths.filter(path => !covered(path));
}

/** @param {string[]} paths */
function* batches(paths, most = mostPaths) {
  for (let start = 0, end = 0; start < paths.length; start = end) {
    for (let characters = 0; end < paths.length && end - start < most && characters < mostCharacters; end++) characters += paths[end].length;
    yield paths.slice(start, end);
  }
}

/**
 * Describes paths for a question, with the number of files that they take along.
 * @param {string[]} paths none lies beneath another @param {number} at
 */
async function describeWithContents(paths, at) {
  let files = 0, folders = 0, filesBeneath = 0;
  const slow = setTimeout(() => say('Counting the files…'), patience);
  try {
    for (const part of batches(paths)) {
      const counted = await client.tally(part, at);
      files += counted.files;
      folders += counted.directories;
      filesBeneath += counted.filesBeneath;
    }
  } finally {
    clearTimeout(slow);
  }
  const name = paths.length === 1 && nameOf(paths[0]);
  if (folders === 0) return name || count(files, 'file');
  if (files === 0) return `${name || count(folders, 'folder')} with ${count(filesBeneath, 'file')}`;
  if (filesBeneath === 0) return `${count(files, 'file')} and ${count(folders, 'folder')}`;
  return `${count(files + filesBeneath, 'file')} (${filesBeneath.toLocaleString()} of them in ${count(folders, 'folder')})`;
}

/** Returns what takes back some commits, or null. @param {number[]} revisions */
const undoing = revisions => (revisions.length ? async () => { for (const revision of [...revisions].reverse()) await client.undo(revision); } : null);

/**
 * Sends any number of paths in requests, and says how far that came. A request may return its commit, which can then be undone.
 * @param {string} did @param {string[]} paths @param {Iterable<string[]>} parts @param {(paths: string[]) => Promise<number | void>} send
 * @param {string} [unchanged] is said if no request has made a commit
 */
async function each(did, paths, parts, send, unchanged) {
  const revisions = [];
  let done = 0;
  const progress = () => `${did} ${done.toLocaleString()} of ${count(paths.length, 'item')}`;
  try {
    for (const part of parts) {
      if (done) sayBusy(`${progress()}…`);
      const revision = await send(part);
      if (revision) revisions.push(revision);
      done += part.length;
    }
    say(unchanged && revisions.length === 0 ? unchanged : `${did} ${describe(paths)}`, undoing(revisions));
  } catch (error) {
    say(`${done ? `${progress()}. ` : ''}${explain(error)}`, undoing(revisions));
  }
  return done === paths.length;
}

/** Closes the details if they show something at or beneath some paths. @param {string[]} paths */
function closeDetails(paths) {
  if (place.open && paths.some(path => within(place.open, path))) go({ open: '' }, { replace: true });
}

export async function newFolder() {
  const { path } = place, name = await askName('New folder', '', 'Make');
  if (name) say(await makeFolder(join(path, name)) ? `Made ${name}` : `A folder named “${name}” is there already.`);
}

/** @param {string} from */
export async function rename(from) {
  const name = await askName('Rename', nameOf(from), 'Rename');
  if (!name || name === nameOf(from)) return;
  const to = join(parentOf(from), name), { revision, kind } = await client.move({ from, to });
  /** @param {string} was @param {string} is */
  const follow = (was, is) => { if (place.open === was) go({ open: is }, { replace: true, isFile: kind === 'file' }); };
  follow(from, to);
  say(`Renamed to ${name}`, async () => { await client.undo(revision); follow(to, from); });
}

/** @param {string[]} chosen */
export async function remove(chosen, recheck = keepAll) {
  const question = `Delete ${await describeWithContents(outermost(chosen), 0)}?`;
  if (!await confirmed(question, 'What you delete can be restored from Deleted, for as long as the history is kept.', 'Delete', true, warning())) return false;
  const paths = outermost(await recheck(chosen));
  closeDetails(paths);
  return each('Deleted', paths, batches(paths), part => client.removeAll(part));
}

/** Results come from many folders, so their names may be equal. */
const freeNamesNote = 'A name that is taken gets a number.';

/** @param {string[]} chosen */
export async function move(chosen, recheck = keepAll) {
  const asked = outermost(chosen), freeNames = Boolean(place.query);
  const into = await pickFolder(`Move ${await describeWithContents(asked, 0)}`, 'Move here', place.path, new Set(asked), freeNames && freeNamesNote);
  if (into === null) return false;
  const paths = outermost(await recheck(chosen));
  const done = await each('Moved', paths, batches(paths), part => client.moveInto(into, part, { freeNames }));
  if (done) closeDetails(paths);
  return done;
}

/** Asks for labels, and whether to add or to remove them. Offers the folder's commonest labels. @param {string} question */
async function askLabel(question) {
  const input = h('input', { 'aria-label': 'Label', placeholder: 'Labels, with commas between them', autocapitalize: 'none' });
  const typed = () => [...new Set(elementsOf(input.value).map(one => (typeof one === 'string' ? one : JSON.stringify(one))))];
  const validate = () => input.setCustomValidity(typed().length > 0 ? '' : 'Type a label.');
  input.oninput = validate;
  validate();
  const known = h('p', { class: 'chips' });
  /** @param {import('../../../../client/typescript/src/index.js').Facet} facet */
  const offer = ({ value, count }) => {
    const onclick = () => {
      input.value = asTyped(String(value));
      validate();
      input.focus();
    };
    return typeof value === 'string' && h('button', { type: 'button', class: 'chip', onclick }, value, ' ', h('small', {}, count.toLocaleString()));
  };
  client.facets(labels, place.path, {}, { limit: mostOfferedLabels }).then(all => put(known, ...all.map(offer)), () => {}); // a label can still be typed
  const choice = await modal(question, input, known, h('div', { class: 'buttons' }, cancelButton(),
    h('button', { class: 'primary last', value: 'add' }, 'Add'), h('button', { value: 'remove' }, 'Remove'))); // Enter takes the first
  return { choice, texts: typed() };
}

/**
 * Groups the paths that have one of some labels as a number or a boolean by the JSON of all their labels.
 * @param {string[]} paths in the folder that is shown, or beneath @param {string[]} texts
 */
async function groupByTypedLabel(paths, texts) {
  /** @type {Map<string, string[]>} */
  const groups = new Map();
  const values = texts.map(valueOf).filter(value => typeof value !== 'string' && isScalar(value));
  if (values.length === 0) return groups;
  const wanted = new Set(paths), top = place.path;
  const query = { where: [JSON.stringify({ [labels]: { $in: values } })], select: [labels], limit: mostPaths };
  for (let after = '', isComplete = false; !isComplete;) {
    const answer = await client.request(address('search', top, { ...query, after }), {});
    const page = /** @type {{found: import('../../../../client/typescript/src/index.js').Found[], complete: boolean, next?: string}} */ (parse(await answer.text()));
    if (!page.complete && !page.next) throw new Error('The search takes too long. Search in a smaller folder.');
    for (const { path, attributes } of page.found.filter(one => wanted.has(join(top, one.path)))) {
      const key = JSON.stringify(memberOf(attributes, labels));
      if (!groups.has(key)) groups.set(key, []);
      groups.get(key)?.push(join(top, path));
    }
    after = page.next ?? '';
    isComplete = page.complete;
  }
  return groups;
}

/** @param {string[]} texts @param {string} conjunction */
const listed = (texts, conjunction) => texts.map(text => `“${text}”`).join(` ${conjunction} `);

/** The server takes only texts out of a list. So a list that has a label as a number is replaced. @param {string[]} paths @param {string[]} texts */
async function removeLabels(paths, texts) {
  const spellings = [...new Set(texts.flatMap(text => [text, text.normalize('NFC'), text.normalize('NFD')]))]; // which look the same
  const groups = await groupByTypedLabel(paths, texts);
  const stored = new Map([...groups].flatMap(([key, group]) => group.map(path => [path, key])));
  const parts = [paths.filter(path => !stored.has(path)), ...groups.values()].flatMap(group => [...batches(group, mostPatched)]);
  /** @param {string[]} part */
  const send = part => {
    const key = stored.get(part[0]);
    if (!key) return client.patchAll({ paths: part, remove: { [labels]: spellings } });
    const before = parse(key);
    const others = [before].flat().filter(one => !spellings.includes(typeof one === 'string' ? one : JSON.stringify(one)));
    return client.patchAll({ paths: part, patch: { [labels]: others.length > 0 ? others : null }, expected: { [labels]: before } });
  };
  return each(`Removed ${listed(texts, 'and')} from`, paths, parts, send, `Nothing that you selected has the label ${listed(texts, 'or')}.`);
}

/** Adds labels to files and folders, or removes some. @param {string[]} chosen */
export async function label(chosen, recheck = keepAll) {
  const { choice, texts } = await askLabel(`Label ${describe(chosen)}`);
  if (choice !== 'add' && choice !== 'remove') return false;
  const paths = await recheck(chosen);
  sayBusy(`Labeling ${describe(paths)}…`);
  if (choice === 'remove') return removeLabels(paths, texts);
  return each(`Added ${listed(texts, 'and')} to`, paths, batches(paths, mostPatched), part => client.patchAll({ paths: part, add: { [labels]: texts } }));
}

/** @param {string[]} chosen */
export async function copy(chosen, recheck = keepAll) {
  const { at, query } = place;
  const into = await pickFolder(`Copy ${await describeWithContents(outermost(chosen), at)}`, 'Copy here', place.path, null, Boolean(query) && freeNamesNote);
  if (into === null) return false;
  const paths = outermost(await recheck(chosen));
  const freeNames = Boolean(query) || paths.every(path => parentOf(path) === into);
  return each('Copied', paths, batches(paths), part => client.copyInto(into, part, at, { freeNames }));
}

/** Gives paths the state that they had at a revision. @param {string[]} chosen @param {number} at */
export function restore(chosen, at, exact = false) {
  const paths = outermost(chosen);
  return each('Restored', paths, batches(paths), part => client.restore(part, at, { exact }));
}

/** Brings deleted files and folders back. @param {string[]} chosen */
export function restoreDeleted(chosen) {
  const paths = chosen.toSorted(); // a folder before what is in it, which would make it anew
  return each('Restored', paths, batches(paths), part => client.restoreDeleted(part));
}
