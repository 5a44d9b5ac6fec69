// What can be done to files and folders: each asks, does it, and says what came of it. Those
// that return a boolean return whether it was done.
import { Problem, client, makeFolder } from './api.js';
import { askName, cancelButton, confirmed, count, faultLine, h, modal, put, say, sayBusy, submitButton } from './dom.js';
import { explain } from './errors.js';
import { endingLinks } from './links.js';
import { pickFolder } from './picker.js';
import { warning } from './reading.js';
import { searchPage } from './search.js';
import { batches, locate, mostPaths, recheck } from './seen.js';
import { go, join, nameOf, parentOf, place, within } from './state.js';
import { asTyped, elementsOf } from './typed.js';
import { isScalar, labels, memberOf, parse, valueOf } from './values.js';

/** @typedef {import('./seen.js').Seen} Seen */

const mostPatched = 40_000; // paths in one request
const mostOfferedLabels = 12;
const patience = 400; // milliseconds, after which the page says what it waits for

/** @param {string[]} paths */
const describe = paths => (paths.length === 1 ? nameOf(paths[0]) || 'everything' : count(paths.length, 'item'));

/** Returns the folder among some that a path lies beneath; empty if none. @param {string} path @param {Set<string>} folders @returns {string} */
const folderAbove = (path, folders) => path && (folders.has(parentOf(path)) ? parentOf(path) : folderAbove(parentOf(path), folders));

/** Leaves out the paths that lie beneath others, as those of a search may. @param {string[]} paths */
export function outermost(paths) {
  const all = new Set(paths);
  return paths.filter(path => !folderAbove(path, all));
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
    const isClash = !done && error instanceof Problem && error.code === 'name_taken';
    say(`${done ? `${progress()}. ` : ''}${explain(error)}${isClash ? ` Nothing was ${did.toLowerCase()}.` : ''}`, undoing(revisions));
  }
  return done === paths.length;
}

/** Closes the details if they show something at or beneath some paths. @param {string[]} paths */
function closeDetails(paths) {
  if (place.open && paths.some(path => within(place.open, path))) go({ open: '' }, { replace: true });
}

export function newFolder() {
  const { path } = place;
  return askName('New folder', '', 'Make', async name => {
    if (!await makeFolder(join(path, name))) throw new Error(`A folder named “${name}” is there already.`);
    say(`Made ${name}`);
  });
}

/**
 * Returns what handles the failure of a move. A browser sends a request again if the answer is lost, and the second one fails.
 * @param {string[]} paths @param {Seen} seen @param {(path: string) => boolean} hasArrived
 */
const unlessMoved = (paths, seen, hasArrived) => async (/** @type {unknown} */ error) => {
  if (!(error instanceof Problem && error.http === 404 && (await locate(paths, seen)).every(hasArrived))) throw error;
};

/** Returns the new path; empty if there is none. @param {string} from @param {Seen} seen */
export async function rename(from, seen) {
  let to = '', revision = 0, isFile = false;
  await askName('Rename', nameOf(from), 'Rename', async name => {
    const wanted = join(parentOf(from), name);
    if (wanted === from) return;
    await recheck([from], seen);
    const node = await client.move({ from, to: wanted }).catch(unlessMoved([from], seen, path => path === wanted));
    [to, revision, isFile] = [wanted, node?.revision ?? 0, node?.kind === 'file'];
  }, endingLinks([from]));
  if (!to) return '';
  /** @param {string} was @param {string} is */
  const follow = (was, is) => { if (place.open === was) go({ open: is }, { replace: true, isFile }); };
  follow(from, to);
  say(`Renamed to ${nameOf(to)}`, revision ? async () => { await client.undo(revision); follow(to, from); } : null);
  return to;
}

/** Leaves out the results in the folders that their search leaves out, and says so. @param {string[]} chosen @param {Seen} seen */
async function spare(chosen, seen) {
  const folders = await seen.excludedFolders?.() ?? new Set(), above = chosen.map(path => folderAbove(path, folders));
  const paths = chosen.filter((_, i) => !above[i]), [first, ...others] = new Set(above.filter(Boolean));
  const note = first && `Not deleted: ${count(chosen.length - paths.length, 'file')} in “${nameOf(first)}”` +
    `${others.length ? ` and ${count(others.length, 'other folder')}` : ''}, which the search leaves out.`;
  if (paths.length === 0) throw new Error(note);
  return { paths, note };
}

/** @param {string[]} chosen @param {Seen} seen */
export async function remove(chosen, seen) {
  const asked = await spare(chosen, seen), question = `Delete ${await describeWithContents(outermost(asked.paths), 0)}?`;
  if (!await confirmed(question, `${asked.note ?? ''} What you delete can be restored from Deleted, for as long as the history is kept.`, 'Delete', true, warning())) return false;
  const paths = outermost((await spare(await recheck(asked.paths, seen), seen)).paths);
  closeDetails(paths);
  return each('Deleted', paths, batches(paths), part => client.removeAll(part));
}

/** Results come from many folders, so their names may be equal. */
const freeNamesNote = () => Boolean(place.query) && h('p', {}, 'A name that is taken gets a number.');

/** @param {string[]} chosen @param {Seen} seen */
export async function move(chosen, seen) {
  const asked = outermost(chosen), freeNames = Boolean(place.query);
  const into = await pickFolder(`Move ${await describeWithContents(asked, 0)}`, 'Move here', place.path, new Set(asked), freeNamesNote(), endingLinks(asked));
  if (into === null) return false;
  const paths = outermost(await recheck(chosen, seen));
  const done = await each('Moved', paths, batches(paths), part => client.moveInto(into, part, { freeNames }).catch(unlessMoved(part, seen, path => parentOf(path) === into)));
  if (done) closeDetails(paths);
  return done;
}

const ignoringCase = new Intl.Collator('en', { sensitivity: 'base' });

/**
 * Asks for labels, and whether to add or to remove them. Offers the folder's commonest labels, and the spellings that exist.
 * @param {string} question @param {() => Promise<void>} prepare keeps the dialog open if it fails
 */
async function askLabel(question, prepare) {
  const input = h('input', { 'aria-label': 'Label', placeholder: 'Labels, with commas between them', autocapitalize: 'none' });
  const typed = () => elementsOf(input.value).map(one => (typeof one === 'string' ? one : JSON.stringify(one)));
  /** @param {string} path @param {number} [limit] */
  const labelsIn = (path, limit) => client.facets(labels, path, {}, { limit }).then(all => all.filter(({ value }) => typeof value === 'string'), () => []); // a label can still be typed
  const known = labelsIn('').then(all => all.map(({ value }) => String(value)));
  const respelled = () => known.then(all => typed().map(text => (all.includes(text) ? text : all.find(one => ignoringCase.compare(one, text) === 0) ?? text)));
  const takesExisting = h('input', { type: 'checkbox', checked: true }), spellings = h('span'), offer = h('label', { class: 'line', hidden: true }, takesExisting, spellings);
  const offerSpellings = input.oninput = async () => {
    const others = (await respelled()).filter((text, i) => text !== typed()[i]);
    [offer.hidden, spellings.textContent] = [others.length === 0, `Use the existing spelling ${listed(others, 'and')}`];
  };
  const chips = h('p', { class: 'chips' }), fault = faultLine();
  labelsIn(place.path, mostOfferedLabels).then(all => put(chips, ...all.map(({ value, count }) => {
    const onclick = () => {
      input.value = asTyped(String(value));
      input.focus();
      offerSpellings();
    };
    return h('button', { type: 'button', class: 'chip', onclick }, String(value), ' ', h('small', {}, count.toLocaleString()));
  })));
  const submit = async () => {
    if (typed().length === 0) throw new Error('Type a label.');
    await prepare();
  };
  const choice = await modal(question, input, offer, chips, fault, h('div', { class: 'buttons' }, cancelButton(),
    submitButton('Add', fault, submit, 'primary last'), submitButton('Remove', fault, submit, ''))); // Enter takes the first
  return { choice, texts: [...new Set(takesExisting.checked ? await respelled() : typed())] };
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
    const page = await searchPage(top, { ...query, after });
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

/** Adds labels to files and folders, or removes some. @param {string[]} chosen @param {Seen} seen */
export async function label(chosen, seen) {
  let paths = chosen;
  const { choice, texts } = await askLabel(`Label ${describe(chosen)}`, async () => { paths = await recheck(chosen, seen); });
  if (choice !== 'Add' && choice !== 'Remove') return false;
  sayBusy(`Labeling ${describe(paths)}…`);
  if (choice === 'Remove') return removeLabels(paths, texts);
  return each(`Added ${listed(texts, 'and')} to`, paths, batches(paths, mostPatched), part => client.patchAll({ paths: part, add: { [labels]: texts } }));
}

/** @param {string[]} chosen @param {Seen} seen */
export async function copy(chosen, seen) {
  const { at, query } = place;
  const into = await pickFolder(`Copy ${await describeWithContents(outermost(chosen), at)}`, 'Copy here', place.path, null, freeNamesNote());
  if (into === null) return false;
  const paths = outermost(await recheck(chosen, seen));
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
  return each('Restored', paths, batches(paths), async part => {
    const commits = await client.trackCommits(tracked => tracked.restoreDeleted(part));
    if (commits.length === 0 && part.length === paths.length) throw new Error('Something of that name is there again, so nothing was restored.');
  });
}
