// History: the runs that changed the folder, and the banner of a view of the past. A commit that
// stands alone counts as a run, and so does a revision with a tag.
import { client } from './api.js';
import { answerButton, perform } from './change.js';
import { attributeNames, headline, showAll, summary, words } from './changes.js';
import { $, attempt, coalesced, count, facts, field, h, put, say, when } from './dom.js';
import { explain } from './errors.js';
import { restore } from './restore.js';
import { addressOf, go, join, place, user, within } from './state.js';

/** @typedef {import('./api.js').Commit} Commit */

const pageSize = 50, mostListed = 50;
const rowsAround = 100; // of the list, on each side of the current one

/** @type {Commit[]} The latest that changed the folder, the newest first. */
let runs = [];
let next = 0; // the revision before which the unread ones end
let complete = false, reading = new AbortController(), queue = Promise.resolve();

/** The index of the run that the place shows the result or a part of; -1 if it is earlier than all. */
function current() {
  const exact = runs.findIndex(run => !place.at || run.revision === place.at);
  return exact >= 0 ? exact : runs.findIndex(run => firstOf(run) <= place.at);
}

/** @param {Commit} run */
const firstOf = run => run.first ?? run.revision;

let held = 0; // the first revision of the entry that is described in the present
let ownCommit = 0; // this page's latest, until its entry is read

/** The index of the entry that “Undo this” means. Other people's commits do not change it, or it would change under the pointer. */
function described() {
  if (place.at || runs.length === 0) return current();
  const own = runs.findIndex(run => run.revision === ownCommit), i = own >= 0 ? own : Math.max(0, runs.findIndex(run => firstOf(run) === held));
  if (own >= 0) ownCommit = 0;
  held = firstOf(runs[i]);
  return i;
}

const picked = () => runs.length - 1 - Number(field('slider').value);
/** @param {Commit} run */
const total = run => (run.changes?.length ?? 0) + (run.more ?? 0);

/** Reports whether an entry is another writer's, in the middle of a run. @param {number} i */
const isInside = i => runs[i].incomplete && runs.slice(0, i).some(later => firstOf(later) <= runs[i].revision);

/** The index that a step leads to, or -1. @param {1 | -1} direction 1 for an earlier one */
function step(direction) {
  let i = (current() < 0 ? runs.length : current()) + direction;
  while (runs[i] && isInside(i)) i += direction;
  return runs[i] ? i : -1;
}

/** @param {Commit} run */
function undo(run) {
  const { path } = place, isLarge = run.first !== run.revision || total(run) > mostListed;
  const question = { title: `Undo ${count(total(run), 'change')}?`, body: [h('p', {}, 'This takes back all that the run did in this folder.')], buttons: [answerButton('Undo')] };
  return perform({
    name: 'undo',
    ask: () => (isLarge ? question : null),
    async run(_, write) { // the commit refuses if the same things have changed since
      await write('POST', 'v1/undo', { revision: run.revision, path, run: true });
      go({ at: 0, open: '' });
      return 'Undone';
    },
  });
}

/** Leads to the folder's earlier history, if a commit moved it here. @param {number} revision @param {HTMLElement} line */
async function tellOrigin(revision, line) {
  const { path } = place, [whole] = await client.commits('', { before: revision + 1, limit: 1 }).catch(() => []); // what is said holds
  const move = whole?.changes?.find(change => change.from && within(path, join(change.path)));
  if (!move?.from) return;
  const origin = join(move.from, path.slice(join(move.path).length));
  put(line, h('b', {}, 'moved'), ' here from ', h('a', { href: addressOf(origin, revision - 1) }, `/${origin}`), ', which has its earlier history');
}

/** Says which branches a commit has merged, if any. @param {Commit} commit */
const mergesOf = ({ merges = [] }) => merges.map(({ source }) => `merge of ${source || 'a folder that is gone'}`).join(', ');

/** @param {Commit | undefined} commit */
function tell(commit) {
  const nothing = !complete ? '' : runs.length ? 'Before the first change here' : 'Nothing has changed here';
  $('when').textContent = commit ? facts(String(commit.revision), when(commit.time), commit.author && `by ${commit.author}`) : nothing;
  $('when').classList.toggle('revision', Boolean(commit));
  $('slider').setAttribute('aria-valuetext', $('when').textContent);
  $('undo').hidden = !commit || !total(commit) || !user.write;
  $('undo').onclick = () => commit && attempt(() => undo(commit));
  $('summary').textContent = commit ? facts(mergesOf(commit), commit.message, summary([commit])) : '';
  $('all-changes').hidden = !commit || !total(commit);
  $('all-changes').onclick = () => commit && attempt(() => showAll(place.path, commit.revision));
  const changes = commit?.changes ?? [], more = Math.max(0, changes.length - mostListed) + (commit?.more ?? 0);
  const lines = changes.slice(0, mostListed).map(({ action, entity, from, path }) => {
    const name = action === 'changed' ? h('a', { href: addressOf(join(place.path, path), commit?.revision), title: 'Compare its versions' }, path) : path;
    const line = h('li', { class: action }, h('b', {}, words[action]), from ? ` ${from} → ` : ' ', name || 'this folder', attributeNames(commit, entity));
    if (commit && action === 'created' && !path) tellOrigin(commit.revision, line);
    return line;
  });
  put($('commit'), ...lines, more > 0 && h('li', {}, `and ${count(more, 'more change')}`));
}

/** @param {Commit} run @param {number} i @param {boolean} isCurrent */
function row(run, i, isCurrent) {
  const origin = facts(mergesOf(run), run.command, run.author ? `by ${run.author}` : run.host && `on ${run.host}`);
  return h('li', {}, h('button', { type: 'button', 'aria-current': String(isCurrent), tabindex: isCurrent ? '0' : '-1', onclick: () => visit(run.revision) },
    h('time', {}, when(run.time)), origin && h('span', {}, origin), run.message && h('q', {}, run.message),
    ...(run.tags ?? []).map(tag => h('span', { class: 'tag' }, tag)),
    run.incomplete && h('b', { class: 'bad' }, 'incomplete'), h('small', {}, headline(run))));
}

let revealed = 0; // the revision that the list was last scrolled to

/** @param {number} i the current one */
function drawList(i) {
  const list = $('runs'), hadFocus = list.contains(document.activeElement);
  const from = Math.max(0, i - rowsAround), to = Math.min(runs.length, i + rowsAround), hasMore = !complete || to < runs.length;
  put(list, ...runs.slice(from, to).map((run, k) => row(run, from + k, from + k === i)),
    to > 0 && hasMore && h('li', {}, h('button', { type: 'button', tabindex: '-1', onclick: () => goTo(to - 1) }, 'Earlier…')));
  const button = list.querySelector('[aria-current=true]');
  if (!(button instanceof HTMLElement)) return;
  if (hadFocus) button.focus({ preventScroll: true });
  if (revealed !== runs[i].revision) button.scrollIntoView({ block: 'nearest' });
  revealed = runs[i].revision;
}

function draw() {
  const i = current();
  field('slider').max = String(Math.max(0, runs.length - 1));
  field('slider').value = String(i < 0 ? 0 : runs.length - 1 - i);
  field('earlier').disabled = step(1) < 0;
  field('later').disabled = step(-1) < 0;
  const shown = described();
  drawList(shown);
  tell(runs[shown]);
}

/** Reads more of the history, one reading at a time. @param {(signal: AbortSignal) => Promise<void>} read */
function reads(read) {
  const { signal } = reading;
  return queue = queue.then(async () => {
    if (signal.aborted) return;
    try {
      await read(signal);
      $('reading').textContent = '';
      draw();
    } catch (error) {
      if (!signal.aborted) $('reading').textContent = explain(error);
    }
  });
}

/** Reads back to before the place's revision, so that there is always a step to take. @param {AbortSignal} signal */
async function readEarlier(signal) {
  for (let limit = pageSize; !complete && step(1) < 0; limit = Math.min(2 * limit, 5000)) {
    $('reading').textContent = 'Reading the history…';
    const page = await client.runs(place.path, { before: next, limit, signal });
    signal.throwIfAborted();
    [runs, next, complete] = [runs.concat(page.runs), page.next, !page.next];
    draw();
  }
}

let isOutdated = false; // the known runs may have other tags, or be forgotten

/** Has the runs that are new read soon. */
export const refresh = coalesced(() => !$('time').hidden && reads(async signal => {
  const keepsKnown = !isOutdated;
  isOutdated = false;
  const page = await client.runs(place.path, { limit: pageSize, signal });
  signal.throwIfAborted();
  const meetsKnown = page.next > 0 && page.next <= runs[0]?.revision && page.next >= next;
  const begun = new Set(page.runs.map(run => run.first)); // a run that went on has another revision now
  if (keepsKnown && meetsKnown) runs = page.runs.concat(runs.filter(run => run.revision < page.next && !begun.has(run.first)));
  else [runs, next, complete] = [page.runs, page.next, !page.next];
  await readEarlier(signal);
}));

/** Has all runs read again soon. */
export function reread() {
  isOutdated = true;
  refresh();
}

async function drawBanner() {
  const { path, at } = place;
  $('incomplete').hidden = true;
  $('then').hidden = !at && !place.deleted;
  $('present').hidden = Boolean(user.bound);
  $('present').textContent = place.deleted ? 'Back to the files' : 'Back to now';
  $('restore-all').hidden = !user.write || !at;
  $('then-text').textContent = at ? `The past: revision ${at}.` : 'Deleted from this folder and the folders in it.';
  const [last] = at && !user.link ? await client.commits('', { before: at + 1, limit: 1 }).catch(() => []) : []; // what is said holds
  if (last && at === place.at) $('then-text').textContent = `The past: ${when(last.time)}, revision ${at}.`;
  const incomplete = at && await client.listing(path, { at, limit: 1, names: true }).then(listing => listing.incomplete, () => false); // the folder's view says why
  if (at === place.at && path === place.path) $('incomplete').hidden = !incomplete;
}

/** Shows the place. @param {boolean} elsewhere it is another folder */
export function show(elsewhere) {
  drawBanner();
  held = 0;
  if (elsewhere) {
    reading.abort();
    [runs, next, complete, ownCommit, reading] = [[], 0, false, 0, new AbortController()];
  }
  if ($('time').hidden) return;
  draw();
  reads(readEarlier);
}

/** @param {number} at */
const visit = at => go({ at, deleted: false, open: '' }, { replace: place.at > 0 });

/** Steps end in the present, which follows new commits. A clicked row keeps its revision. @param {number} i */
const goTo = i => visit(i ? runs[i].revision : 0);

document.addEventListener('committed', event => {
  ownCommit = /** @type {CustomEvent} */ (event).detail;
  refresh();
});
$('past').onclick = () => {
  $('time').hidden = !$('time').hidden;
  $('past').setAttribute('aria-expanded', String(!$('time').hidden));
  if ($('time').hidden && place.at) go({ at: 0, open: '' });
  show(true);
};
$('slider').oninput = () => tell(runs[picked()]);
$('slider').onchange = () => goTo(picked());
$('earlier').onclick = () => goTo(step(1));
$('later').onclick = () => goTo(step(-1));
$('present').onclick = () => go({ at: 0, deleted: false, open: '' });
$('day').onchange = () => attempt(async () => {
  const end = new Date(`${field('day').value}T23:59:59.999`);
  if (!(end.getFullYear() >= 1970)) return; // it is still being typed
  if (end > new Date()) return go({ at: 0, open: '' });
  const listing = await client.listing('', { at: end.toISOString(), limit: 1 }).catch(error => { if (error.http !== 404 || error.code) throw error; });
  if (!listing?.revision) return say('The history does not go back to that day.');
  go({ at: listing.revision, deleted: false, open: '' });
});
$('restore-all').onclick = () => attempt(async () => {
  const { path, at } = place;
  if (await restore({ paths: [path], seen: at, at })) go({ at: 0, open: '' });
});
