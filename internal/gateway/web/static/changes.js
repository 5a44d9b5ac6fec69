// What runs did, in words: their counts, and a dialog with all changes by folder.
import { client } from './api.js';
import { count, h, modal } from './dom.js';
import { nameOf } from './state.js';

/** @typedef {import('./api.js').Commit} Commit */
/** @typedef {NonNullable<Commit['changes']>[number]} Change */

const mostAsked = 100_000; // the server lists no more

/** @type {Record<string, string>} Within a folder, what moved in or out counts as added or removed. */
export const words = { created: 'added', changed: 'changed', moved: 'moved', removed: 'removed', patched: 'attributes' };

/** Names the attributes that a run changed of one node. @param {Commit | undefined} run @param {number} entity */
export function attributeNames(run, entity) {
  const names = run?.attributes?.[entity];
  return names && h('em', {}, ` · ${names.join(', ')}`);
}

/** Returns the counts of some runs, such as “300 changed, 1 removed”. @param {Commit[]} runs */
export function summary(runs) {
  return Object.entries(words).flatMap(([action, word]) => {
    const sum = runs.reduce((before, run) => before + (run.counts?.[action] ?? 0), 0);
    return sum ? [`${sum.toLocaleString()} ${action === 'patched' ? 'with other attributes' : word}`] : [];
  }).join(', ');
}

/** Returns the counts of a run, and the first name that it touched. @param {Commit} run */
export function headline(run) {
  const [first, second] = run.changes ?? [];
  return first ? `${summary([run])}: ${nameOf(first.path) || 'this folder'}${second ? ', …' : ''}` : 'no changes';
}

/**
 * Returns a folder's row. Its changes are drawn when it is opened.
 * @param {Commit | undefined} run @param {string} folder @param {Change[]} changes @param {boolean} open
 */
function folderRow(run, folder, changes, open) {
  const list = h('ul');
  const draw = () => {
    if (list.firstChild) return;
    for (const { action, entity, from, path } of changes) {
      const name = path.slice(folder.length) || 'this folder';
      list.append(h('li', { class: action }, h('b', {}, words[action]), from ? ` ${from} → ` : ' ', name, attributeNames(run, entity)));
    }
  };
  return h('details', { open, ontoggle: draw }, h('summary', {}, `${folder || '/'} · ${count(changes.length, 'change')}`), list);
}

/** Shows all that a run did in a folder. @param {string} path @param {number} revision */
export async function showAll(path, revision) {
  const page = await client.runs(path, { before: revision + 1, limit: 1, changes: mostAsked });
  const run = page.runs.find(one => one.revision === revision);
  /** @type {Map<string, Change[]>} */
  const folders = new Map();
  for (const change of run?.changes ?? []) {
    const folder = change.path.slice(0, change.path.lastIndexOf('/') + 1);
    const known = folders.get(folder);
    if (known) known.push(change);
    else folders.set(folder, [change]);
  }
  const rows = h('div', { class: 'by-folder' });
  for (const folder of [...folders.keys()].sort()) rows.append(folderRow(run, folder, folders.get(folder) ?? [], folders.size === 1));
  await modal(`What revision ${revision} did`, h('p', {}, run ? summary([run]) : 'That revision is no longer kept.'), rows,
    Boolean(run?.more) && h('p', {}, `And ${count(run?.more ?? 0, 'more change')}. The history of each folder lists its own.`),
    h('div', { class: 'buttons' }, h('button', { class: 'primary' }, 'Close')));
}
