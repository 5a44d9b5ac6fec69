// The main view: a folder, what was found or deleted in it, its order and its selection.
import * as actions from './actions.js';
import { Problem, client } from './api.js';
import { choiceOf } from './change.js';
import { $, attempt, coalesced, field, h, kindOf, leave, put, say } from './dom.js';
import { save, saveFolder, saveSome } from './download.js';
import { explain, isInterruption } from './errors.js';
import { once } from './gate.js';
import { label } from './labels.js';
import { List, absentFrom } from './list.js';
import { crumbs } from './picker.js';
import { showReading } from './reading.js';
import { restore } from './restore.js';
import { excludedFolders, search } from './search.js';
import * as sources from './sources.js';
import { addressOf, editable, enter, go, join, nameOf, open, parentOf, place, user, within } from './state.js';
import { view, viewPhotos } from './viewer.js';

/** @typedef {import('./list.js').Item} Item */

/** @type {sources.Content | null} */
let content = null;
let loading = new AbortController(), shownRevision = 0;
/** The path whose row is to be brought into view by the next load. */
let wanted = '';

/** @type {{files: sources.Order, deleted: sources.Order}} */
const orders = {
  files: { sort: ['size', 'time'].includes(localStorage.sort) ? localStorage.sort : 'name', descending: localStorage.descending === 'true' },
  deleted: { sort: 'time', descending: true },
};
const order = () => (place.deleted ? orders.deleted : orders.files);
/** @type {import('./search.js').AttributeOrder | null} Replaces the order while a search has that column. */
let byAttribute = null;

/** @param {Item} item */
function openItem(item) {
  if (place.deleted) location.hash = item.href ?? '';
  else if (item.kind === 'directory') enter(item.path);
  else open(item.path, true);
}

/** Renames a row, which stays the active one. @param {string} path */
async function rename(path) {
  wanted = await actions.rename(choiceOf(path, list.revision));
  if (wanted) refresh();
}

/** @type {List} */
const list = new List({
  open: openItem,
  choose: item => (place.deleted ? openItem(item) : open(item.path, item.kind === 'file')),
  enlarge: item => (item.kind === 'file' && !place.deleted ? enlarge({ ...item, size: item.size ?? 0, at: place.at }) : openItem(item)),
  menu(key, item) {
    if (key === 'Backspace') return place.path && enter(parentOf(place.path));
    if (!editable()) return;
    if (key === 'Delete' && list.chosen.size) return withSelection(actions.remove);
    return item && attempt(() => (key === 'Delete' ? actions.remove(choose(new Map([[item.path, list.revision]]))) : rename(item.path)));
  },
  moved: coalesced(() => { // open details follow the active row
    const item = list.item(list.active);
    if (item && place.open && place.open !== item.path && !place.deleted) open(item.path, item.kind === 'file');
  }),
  failed: error => (error instanceof Problem && error.code === 'forgotten' && !place.at ? refresh() : say(explain(error))),
  selected() {
    const n = list.chosen.size, any = Boolean(n || list.selecting);
    leave($(any ? 'bar' : 'chosen'));
    $('chosen').hidden = !any;
    $('bar').hidden = any;
    $('how-many').textContent = list.selecting ? 'Selecting…' : `${n.toLocaleString()} selected`;
    field('all').checked = n > 0 && n >= list.count;
    field('all').indeterminate = n > 0 && n < list.count;
  },
});

/** Shows a file large; a photo, among the others of the list. @param {{path: string, at: number, name: string, size: number}} file */
export function enlarge(file) {
  if (kindOf(file.name) !== 'image' || !file.path) return view(file);
  const photos = list.source.paths(content?.folders ?? 0, list.count).then(paths => paths.filter(path => kindOf(path) === 'image'));
  return attempt(() => viewPhotos(file.path, file.at, photos, path => open(path, true)));
}

/** Says something in the middle of an empty list. @param {import('./dom.js').Child[]} parts */
function note(...parts) {
  $('empty').hidden = !parts[0];
  put($('empty'), ...parts);
}

function emptiness() {
  if (place.deleted) return 'Nothing that was deleted here is left to restore.';
  if (place.query) return `Nothing here matches “${place.query}”.`;
  return editable() ? 'Nothing here yet. Drop files anywhere on this page.' : 'Nothing here.';
}

/** Draws what depends on the place and the user alone. */
function drawFrame() {
  put($('crumbs'), ...crumbs(place.path, path => ({ href: addressOf(path) })));
  document.title = [nameOf(place.path) || user.home, user.database, 'Stardust'].filter(Boolean).join(' – ');
  for (const element of document.querySelectorAll('.write')) element.toggleAttribute('hidden', !editable());
  $('past').hidden = $('deleted').hidden = user.link;
  $('deleted').setAttribute('aria-pressed', String(place.deleted));
  $('browser').classList.toggle('deleted', place.deleted);
  $('browser').classList.toggle('searching', Boolean(place.query));
  $('zip').hidden = $('save-chosen').hidden = place.deleted;
  $('copy-chosen').hidden = !user.write || place.deleted;
  $('restore-chosen').hidden = !user.write || editable();
  $('crumbs').scrollLeft = $('crumbs').scrollWidth; // once the buttons have taken their room
  drawHead();
}

/** Shows on a column's button whether the list is sorted by that column. @param {Element} button @param {string} what @param {{descending: boolean} | false} sorted */
function markOrder(button, what, sorted) {
  const direction = !sorted ? '' : sorted.descending ? 'descending' : 'ascending';
  button.className = direction;
  button.setAttribute('aria-label', `Sort by ${what}${direction && `, now ${direction}`}`);
}

/** @param {string} attribute */
function columnButton(attribute) {
  const onclick = () => {
    byAttribute = { attribute, descending: byAttribute?.attribute === attribute && !byAttribute.descending };
    show();
  };
  return h('button', { type: 'button', title: attribute, 'data-repeats': true, onclick }, h('span', {}, attribute));
}

/** Reports whether the first rows have lists, and nothing else, in a column. Lists have no order. @param {number} column */
function hasOnlyLists(column) {
  const values = (content?.items ?? []).map(item => item.values?.[column][1]).filter(value => value !== null);
  return values.length > 0 && values.every(Array.isArray);
}

/** Draws the heads of the columns. */
function drawHead() {
  for (const button of document.querySelectorAll('[data-sort]')) {
    const by = button.getAttribute('data-sort') ?? '';
    if (by === 'time') button.textContent = place.deleted ? 'Deleted' : 'Modified';
    markOrder(button, by === 'time' ? `date ${button.textContent?.toLowerCase()}` : by, !byAttribute && by === order().sort && order());
  }
  const columns = content?.columns ?? [];
  const buttons = $('columns').children;
  const isSame = buttons.length === columns.length && columns.every((name, i) => buttons[i].textContent === name);
  if (!isSame) put($('columns'), ...columns.map(columnButton)); // a button that stays keeps the focus
  columns.forEach((name, i) => {
    markOrder(buttons[i], name, byAttribute?.attribute === name && byAttribute);
    buttons[i].toggleAttribute('disabled', hasOnlyLists(i));
  });
  $('browser').classList.toggle('with-values', columns.length > 0);
  $('browser').classList.toggle('many-values', columns.length > 2);
  $('browser').style.setProperty('--values', `${Math.min(columns.length, 4)}fr`);
  $('list').setAttribute('aria-colcount', String(5 + columns.length));
}

/** @param {sources.Part} part */
function readContent(part) {
  const restoreOne = user.write ? (/** @type {string} */ path) => attempt(() => restore({ paths: [path], seen: list.revision })) : null;
  if (place.deleted) return sources.deleted(place, order(), part, restoreOne);
  return place.query ? search(place, order(), part, byAttribute) : sources.folder(place, order(), part);
}

/** Tells what became of a path that is not there. @param {number} seen a revision that had it, or 0 */
async function explainAbsence(seen) {
  const { path } = place, last = (await client.history(path, seen, { entity: seen > 0 })).at(-1);
  if (!last || path !== place.path) return;
  const what = last.kind === 'file' ? 'file' : 'folder';
  if (last.removed) {
    const { lastRevision } = await client.info();
    const onclick = () => attempt(async () => { if (await restore({ paths: [path], seen: lastRevision })) dispatchEvent(new Event('popstate')); });
    return path === place.path && note(`This ${what} was deleted.`, user.write && h('button', { onclick }, 'Restore'));
  }
  const now = user.whole ? join(...await client.call('path', { entity: last.entity }) ?? []) : join(last.path);
  if (now === path || last.until) return;
  say(`This ${what} is /${now} now`);
  location.replace(addressOf(now));
}

/** Shows the place. keep says that it is shown already, and may have changed. */
async function load(keep = false) {
  loading.abort();
  const revealed = keep ? wanted : place.open || wanted, cursor = keep ? list.cursor : '';
  const { signal } = loading = new AbortController(), part = { offset: keep ? list.offset : 0, find: revealed || cursor, signal };
  const slow = setTimeout(() => { if (!keep && !signal.aborted) { clear(); note('Loading…'); } }, 200);
  if (!keep) {
    list.clear();
    shownRevision = 0;
  }
  if (!keep && field('query').value.trim() !== place.query) field('query').value = place.query;
  drawFrame();
  try {
    const loaded = await readContent(part);
    if (signal.aborted) return;
    if (wanted === revealed || !keep) wanted = '';
    [content, shownRevision] = [loaded, loaded.revision ?? 0];
    if (byAttribute && !loaded.columns?.includes(byAttribute.attribute)) byAttribute = null;
    drawHead();
    showReading(loaded.reading ?? null, !user.link, loaded.uncompared);
    list.show(loaded, part.offset, keep, part.find === list.cursor ? loaded.position : undefined);
    if (revealed && loaded.position !== undefined) list.go(loaded.position);
    $('totals').textContent = loaded.totals;
    note(!list.count && emptiness());
  } catch (error) {
    clearTimeout(slow); // or it would replace the explanation while the history is read
    if (signal.aborted || keep && isInterruption(error)) return; // the banner says that it may be out of date
    const absent = error instanceof Problem && error.http === 404 && error.code !== 'forgotten', seen = keep ? shownRevision : 0;
    clear();
    drawHead();
    note(absent ? `There is no such file or folder${place.at ? ' at this revision' : ''}.` : explain(error));
    if (absent && !place.at && !user.link) await explainAbsence(seen).catch(() => {}); // what is said holds
  } finally {
    clearTimeout(slow);
  }
}

function clear() {
  [content, shownRevision] = [null, 0];
  list.show({ source: { count: 0, page: async () => [], paths: async () => [] }, items: [] }, 0, false);
  $('totals').textContent = '';
  showReading(null, false);
}

let settled = Promise.resolve();

/** Shows another place. @param {string} [left] a folder in it that the user comes from, whose row is brought into view */
export function show(left = '') {
  wanted = left;
  settled = load();
}

/** Has the place read again soon. */
const refresh = coalesced(async () => {
  for (let waited; waited !== settled;) await (waited = settled);
  await load(true);
});

/** Moves the focus to the list, and to its first row once that is read. */
export async function enterList() {
  $('list').focus();
  await settled;
  if (list.active < 0 && list.count > 0) list.go(0);
}

/** Makes the row of the open details the active one. */
export function reveal() {
  if (!place.open || list.item(list.active)?.path === place.open) return;
  wanted = place.open;
  refresh();
}

/** Catches up after commits may have been missed. @param {number} latest */
export function catchUp(latest) {
  settled.then(() => { if (!content || !place.at && shownRevision !== latest) refresh(); });
}

/** Shows what a commit did here. @param {import('./api.js').Commit} commit */
export function changed(commit) {
  const paths = (commit.changes ?? []).flatMap(change => [change.path, change.from ?? change.path]).map(path => join(path));
  const here = paths.filter(path => within(place.path, path) || (place.query || place.deleted ? within(path, place.path) : parentOf(path) === place.path));
  if (place.at || !here.length && !commit.more) return;
  for (const path of here) list.fresh.add(path);
  setTimeout(() => here.forEach(path => list.fresh.delete(path)), 2000);
  refresh();
}

/** Returns the revision in which the folder is shown; 0 while it is being read. */
export const seen = () => shownRevision;

/** Returns some rows as the choice for an action. @param {Map<string, number>} rows @returns {import('./change.js').Choice} */
function choose(rows) {
  const searched = { ...place };
  if (!searched.query || searched.at || searched.deleted) return { paths: rows };
  /** @param {string[]} paths */
  const stillFound = async paths => {
    // The list lags behind the commits, so the server is asked anew.
    const { source, items } = await search(searched, order(), { offset: 0, find: '', signal: new AbortController().signal }, byAttribute);
    const absent = await absentFrom(source, paths, items);
    return paths.filter(path => !absent.has(path));
  };
  return { paths: rows, stillFound, excludedFolders: () => excludedFolders(searched) };
}

/**
 * Does something with the selection, which ends if that was done.
 * @param {(choice: import('./change.js').Choice) => Promise<unknown>} action
 */
function withSelection(action) {
  return attempt(async () => {
    const paths = await list.selection();
    if (paths.size > 0 && await action(choose(paths))) list.clear();
  });
}

/** @param {string[]} paths */
async function saveSelection(paths) {
  if (paths.length === 1) return ((await client.listing(paths[0], { at: place.at, limit: 1 })).node.kind === 'file' ? save : saveFolder)(paths[0], place.at);
  if (paths.length === list.count && !place.query) return saveFolder(place.path, place.at);
  return saveSome(place.path, actions.outermost(paths), place.at);
}

/** Saves the folder, or only the results while it is searched. */
async function saveShown() {
  if (!place.query) return saveFolder(place.path, place.at);
  await settled;
  const paths = await list.source.paths(0, list.count);
  return paths.length > 0 ? saveSelection(paths) : say('There is nothing to download.');
}

$('zip').onclick = () => attempt(() => once('download', saveShown));
$('save-chosen').onclick = () => withSelection(({ paths }) => once('download', () => saveSelection([...paths.keys()])));
$('label-chosen').onclick = () => withSelection(label);
$('move-chosen').onclick = () => withSelection(actions.move);
$('copy-chosen').onclick = () => withSelection(actions.copy);
$('remove-chosen').onclick = () => withSelection(actions.remove);
$('restore-chosen').onclick = () => withSelection(({ paths }) => restore({ paths: [...paths.keys()], seen: list.revision, at: place.deleted ? 0 : place.at }));
$('clear-chosen').onclick = () => { list.clear(); $('list').focus(); };
$('all').onchange = () => (field('all').checked ? list.select(0, list.count) : list.clear());
addEventListener('keydown', event => { // the list has its own, for when it has the focus
  const outside = event.target instanceof Element && !event.target.closest('#list, #panel, dialog, #login, input:not([type=checkbox])');
  if (!outside || event.key.toLowerCase() !== 'a' || !event.ctrlKey && !event.metaKey) return;
  $('list').focus();
  list.key(event);
});
$('deleted').onclick = () => go({ deleted: !place.deleted, at: 0, query: '', open: '' });

for (const button of document.querySelectorAll('[data-sort]')) {
  button.addEventListener('click', () => {
    const sort = /** @type {sources.Order['sort']} */ (button.getAttribute('data-sort'));
    Object.assign(order(), { sort, descending: sort === order().sort && !byAttribute ? !order().descending : sort !== 'name' });
    byAttribute = null;
    Object.assign(localStorage, orders.files);
    show();
  });
}
