// History: the commits that changed the folder, and the banner of a view of the past.
import { restore } from './actions.js';
import { client } from './api.js';
import { $, attempt, coalesced, confirmed, count, facts, field, h, put, say, when } from './dom.js';
import { explain } from './errors.js';
import { addressOf, go, join, nameOf, place, user, within } from './state.js';

const pageSize = 200, mostListed = 50;

/** @type {Record<string, string>} Within a folder, what moved in or out counts as added or removed. */
const words = { created: 'added', changed: 'changed', moved: 'moved', removed: 'removed', patched: 'attributes' };

/** @type {import('./api.js').Commit[]} The latest that changed the folder, the newest first. */
let commits = [];
let complete = false, reading = new AbortController(), queue = Promise.resolve();

/** The index of the commit that the place shows the result of; -1 if it is earlier than all. */
const current = () => commits.findIndex(commit => !place.at || commit.revision <= place.at);
const picked = () => commits.length - 1 - Number(field('slider').value);

/** Leads to the folder's earlier history, if a commit moved it here. @param {number} revision @param {HTMLElement} line */
async function tellOrigin(revision, line) {
  const { path } = place, [whole] = await client.commits('', { before: revision + 1, limit: 1 }).catch(() => []); // what is said holds
  const move = whole?.changes?.find(change => change.from && within(path, join(change.path)));
  if (!move?.from) return;
  const origin = join(move.from, path.slice(join(move.path).length));
  put(line, h('b', {}, 'moved'), ' here from ', h('a', { href: addressOf(origin, revision - 1) }, `/${origin}`), ', which has its earlier history');
}

/** @param {import('./api.js').Commit | undefined} commit */
function tell(commit) {
  const nothing = !complete ? '' : commits.length ? 'Before the first change here' : 'Nothing has changed here';
  $('when').textContent = commit ? facts(String(commit.revision), when(commit.time), commit.author && `by ${commit.author}`) : nothing;
  $('when').classList.toggle('revision', Boolean(commit));
  $('slider').setAttribute('aria-valuetext', $('when').textContent);
  $('undo').hidden = !commit || !user.write;
  $('undo').onclick = () => commit && attempt(async () => { await client.undo(commit.revision, place.path); go({ at: 0, open: '' }); say('Undone'); });
  const changes = commit?.changes ?? [], more = Math.max(0, changes.length - mostListed) + (commit?.more ?? 0);
  const lines = changes.slice(0, mostListed).map(({ action, from, path }) => {
    const line = h('li', { class: action }, h('b', {}, words[action]), ` ${from ? `${from} → ` : ''}${path || 'this folder'}`);
    if (commit && action === 'created' && !path) tellOrigin(commit.revision, line);
    return line;
  });
  put($('commit'), ...lines, more > 0 && h('li', {}, `and ${count(more, 'more change')}`));
}

function draw() {
  const i = current();
  field('slider').max = String(Math.max(0, commits.length - 1));
  field('slider').value = String(i < 0 ? 0 : commits.length - 1 - i);
  field('earlier').disabled = i < 0 || i === commits.length - 1;
  field('later').disabled = i === 0 || !commits.length;
  tell(commits[i]);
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
  for (let limit = pageSize; !complete && (current() < 0 || current() === commits.length - 1); limit = Math.min(2 * limit, 5000)) {
    $('reading').textContent = 'Reading the history…';
    const page = await client.commits(place.path, { before: commits.at(-1)?.revision ?? 0, limit, signal });
    signal.throwIfAborted();
    [commits, complete] = [commits.concat(page), page.length < limit];
  }
}

/** Has the commits that are new read soon. */
export const refresh = coalesced(() => !$('time').hidden && reads(async signal => {
  const page = await client.commits(place.path, { limit: pageSize / 4, signal }), known = page.findIndex(commit => commit.revision === commits[0]?.revision);
  signal.throwIfAborted();
  if (known < 0) [commits, complete] = [page, page.length < pageSize / 4];
  else commits = page.slice(0, known).concat(commits);
  await readEarlier(signal);
}));

async function drawBanner() {
  const { at } = place;
  $('then').hidden = !at && !place.deleted;
  $('present').hidden = Boolean(user.bound);
  $('present').textContent = place.deleted ? 'Back to the files' : 'Back to now';
  $('restore-all').hidden = !user.write || !at;
  $('then-text').textContent = at ? `The past: revision ${at}.` : 'Deleted from this folder and the folders in it.';
  const [last] = at ? await client.commits('', { before: at + 1, limit: 1 }).catch(() => []) : []; // what is said holds
  if (last && at === place.at) $('then-text').textContent = `The past: ${when(last.time)}, revision ${at}.`;
}

/** Shows the place. @param {boolean} elsewhere it is another folder */
export function show(elsewhere) {
  drawBanner();
  if (elsewhere) {
    reading.abort();
    [commits, complete, reading] = [[], false, new AbortController()];
  }
  if ($('time').hidden) return;
  draw();
  reads(readEarlier);
}

/** @param {number} i */
const goTo = i => go({ at: i ? commits[i].revision : 0, deleted: false, open: '' }, { replace: place.at > 0 });

$('past').onclick = () => {
  $('time').hidden = !$('time').hidden;
  $('past').setAttribute('aria-expanded', String(!$('time').hidden));
  if ($('time').hidden && place.at) go({ at: 0, open: '' });
  show(true);
};
$('slider').oninput = () => tell(commits[picked()]);
$('slider').onchange = () => goTo(picked());
$('earlier').onclick = () => goTo(current() + 1);
$('later').onclick = () => goTo(current() < 0 ? commits.length - 1 : current() - 1);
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
  const { path, at } = place, text = 'Its files get the content that they had then, and those deleted since come back. What was added since stays.';
  if (await confirmed(`Restore ${nameOf(path) || 'everything'}?`, text, 'Restore') && await restore([path], at)) go({ at: 0, open: '' });
});
