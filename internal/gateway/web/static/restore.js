// Restoring, wherever the page offers it. A file gets the content and exactly the attributes that it had, also if it was
// moved since. The question names what that overwrites.
import { outermost } from './actions.js';
import { client } from './api.js';
import { lostAttributes } from './attributes.js';
import { answerButton, batches, describe, inBatches, meanwhile, namesOf, perform } from './change.js';
import { $, count, h, when } from './dom.js';
import { join } from './state.js';

/**
 * @typedef {object} Request
 * @property {string[]} paths
 * @property {number} seen the revision that was shown
 * @property {number} [at] the revision whose state they get; without it, the one before they were deleted
 * @property {string} [from] the path that the only file had at that revision
 *
 * @typedef {object} Plan
 * @property {Map<string, string>} targets for each path at the revision, the path that gets its state
 * @property {import('./change.js').Meanwhile} report
 */

const mostDetailed = 5; // files whose lost attributes are listed

/** @param {Request} request @returns {Promise<Plan>} */
async function plan({ paths, seen, at, from }) {
  const chosen = at ? outermost(paths) : paths.toSorted(); // a deleted folder before what is in it, which would make it anew
  const report = await meanwhile(chosen, seen, Boolean(at)), changes = new Map(report.changes.map(change => [join(change.path), change]));
  /** @param {string} path */
  const targetOf = path => join(changes.get(path)?.kind === 'file' && changes.get(path)?.to || path);
  const left = at ? chosen : chosen.filter(path => changes.get(path)?.action !== 'created');
  if (left.length === 0) throw new Error('Something of that name is there again, so nothing was restored.');
  return { targets: new Map(left.map(path => [from ?? path, targetOf(path)])), report };
}

/** Returns the lines that say what a restore does to the present. @param {Request} request @param {Plan} plan */
async function effects({ at = 0, from }, { targets, report: { changes, beneath, counts } }) {
  const isGone = changes.some(({ action }) => action === 'removed');
  const own = from ? (isGone ? [] : [from]) : changes.filter(({ action, kind }) => kind === 'file' && action !== 'removed').map(({ path }) => join(path));
  const sources = [...own, ...beneath.filter(({ action }) => action === 'changed' || action === 'replaced').map(({ path }) => join(path))];
  const total = own.length + (counts.changed ?? 0) + (counts.replaced ?? 0), overwritten = sources.map(path => targets.get(path) ?? path);
  const lost = await Promise.all(sources.slice(0, mostDetailed).map((path, i) => lostAttributes(overwritten[i], { path, at }).catch(() => []))); // the restore says what is wrong
  const moved = changes.filter(({ to, kind }) => to && kind === 'file');
  return [
    moved.length > 0 && h('p', {}, moved.length === 1 ? `It is ${moved[0].to} now.` : `${count(moved.length, 'file')} were moved since, and stay where they are.`),
    total > 0 && h('p', { class: 'bad' }, `This overwrites ${namesOf(overwritten, total)}. The present state stays among the versions.`),
    ...lost.map((lines, i) => lines.length > 0 && h('p', {}, `${namesOf([overwritten[i]])} loses these later attributes:`, ...lines)),
    counts.removed > 0 && h('p', {}, `It brings back ${count(counts.removed, 'file')}.`),
  ];
}

/** @param {string[]} paths @param {number} at */
async function hasFolder(paths, at) {
  if (paths.includes('')) return true;
  for (const part of batches(paths)) if ((await client.tally(part, at)).directories > 0) return true;
  return false;
}

/** @param {Request} request @param {Plan} planned @returns {Promise<import('./change.js').Question>} */
async function question(request, planned) {
  const { at } = request, paths = [...planned.targets.keys()], title = `Restore ${describe(at ? outermost(request.paths) : paths)}?`;
  if (!at) return { title, body: [h('p', {}, 'What was deleted comes back as it was. Nothing is overwritten.')], buttons: [answerButton('Restore')] };
  const [[last], isFolder, lines] = await Promise.all([client.commits('', { before: at + 1, limit: 1 }), hasFolder(paths, at), effects(request, planned)]);
  const isIncomplete = isFolder && (await client.listing(paths[0], { at, limit: 1, names: true })).incomplete;
  return {
    title,
    body: [
      h('p', {}, `The state of ${last ? `${when(last.time)}, ` : ''}revision ${at}.`), isIncomplete && h('p', { class: 'bad' }, $('incomplete').textContent), ...lines,
      isFolder && h('p', {}, `“Restore” keeps what was added since (${count(planned.report.counts.created ?? 0, 'file')}). “Restore exactly” moves that to Deleted.`),
    ],
    buttons: [...isFolder ? [answerButton('Restore exactly', '')] : [], answerButton('Restore')],
  };
}

/** Returns the paths that were restored; null if none. @param {Request} request */
export async function restore(request) {
  const { at } = request;
  let targets = new Map(), seen = 0;
  const isDone = await perform({
    name: 'restore',
    async ask() {
      const planned = await plan(request);
      [targets, seen] = [planned.targets, planned.report.revision];
      return question(request, planned);
    },
    async run(_, write, answer) {
      await inBatches('Restoring', [...targets.keys()], paths => {
        if (!at) return write('POST', 'v1/restore-deleted', { paths, seen });
        const to = Object.fromEntries(paths.filter(path => targets.get(path) !== path).map(path => [path, targets.get(path)]));
        return write('POST', 'v1/restore', { paths, to, at, seen, exact: true, keepAdded: answer === 'Restore' });
      });
      return `Restored ${describe([...targets.values()])}`;
    },
  }, request.paths[0]);
  return isDone ? [...targets.values()] : null;
}
