// Uploads: a few at a time, each whole or not at all on the server.
import { $, h, put, attempt, count, facts, say, size } from './dom.js';
import * as api from './api.js';
import { makeFolder } from './change.js';
import { explain } from './errors.js';
import { bringsFiles } from './gate.js';
import { iconButton } from './icons.js';
import { isBusy, mayPass, obstacle, pause } from './outage.js';
import * as resumable from './resumable.js';
import * as single from './single.js';
import { addressOf, join, nameOf, parentOf, user } from './state.js';

const atOnce = 3;
const mostDone = 20; // rows of finished uploads
const mostReplaced = 1000; // rows of those that replaced a file
const mostReread = 64 << 20; // bytes
const rateWindow = 5000; // in milliseconds
const firstPause = 500, longestPause = 4000; // likewise
const mostTries = 5; // without progress, while the server answers other requests

const active = new Set();
let waiting = [], can = false, unfinished = [];

// batch counts what was added since nothing was under way. Its bytes leave out what failed.
let batch;

const summary = h('span', { class: 'summary' }), overall = h('progress', { max: 1, value: 0, 'aria-label': 'All uploads' }), rows = h('div', { class: 'rows', tabindex: '0', role: 'group', 'aria-label': 'Files' });
const cancelAll = h('button', { onclick: () => { stopWaiting(); for (const one of active) one.cancel(); } }, 'Cancel all');
const allAgain = h('button', { onclick: () => { for (const one of failed()) if (!one.isStale) one.again(); } }, 'All again');
const close = iconButton('close', 'Close the list of uploads', () => { $('uploads').hidden = true; rows.replaceChildren(); }, 'quiet bare');
put($('uploads'), h('div', { class: 'line' }, h('h2', {}, 'Uploads'), summary, cancelAll, allAgain, close), overall, rows);

addEventListener('beforeunload', event => { if (active.size && !user.isLeaving) event.preventDefault(); });

// failures has the uploads that have failed, by their rows.
const failures = new WeakMap();
const failed = () => [...rows.querySelectorAll('.failed')].map(row => failures.get(row)).reverse();

// pending returns the paths of the uploads that would be lost with the page.
export const pending = () => [...active, ...waiting].map(one => one.path);

function summarize() {
  const busy = active.size > 0;
  $('uploads').hidden = false;
  cancelAll.hidden = overall.hidden = !busy;
  close.hidden = busy;
  const failing = busy ? 0 : failed().length;
  allAgain.hidden = failing < 2;
  if (!batch) return;
  const sent = [...active].reduce((sum, one) => sum + one.sent, batch.doneBytes), now = performance.now();
  batch.samples = [...batch.samples.filter(([time]) => now - time < rateWindow), [now, batch.moved]];
  const [then, before] = batch.samples[0], rate = now - then > 200 ? 1000 * (batch.moved - before) / (now - then) : 0;
  const seconds = Math.ceil((batch.bytes - sent) / rate), left = seconds < 90 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  overall.value = sent / Math.max(1, batch.bytes);
  const waitsFor = [...active].find(one => one.waitsFor)?.waitsFor;
  const missing = Math.max(failing, batch.files - batch.done);
  const pace = waitsFor ? `Paused until ${waitsFor}` : rate > 0 && `${size(rate)}/s · ${left} left`;
  summary.textContent = busy
    ? facts(`${batch.done.toLocaleString()} of ${count(batch.files, 'file')}`, `${size(sent)} of ${size(batch.bytes)}`, pace)
    : facts(`${count(batch.done, 'file')} uploaded`, size(sent), batch.replaced > 0 && `${count(batch.replaced, 'file')} replaced`, missing > 0 && `${missing.toLocaleString()} not`);
}

function row(one, ...buttons) {
  one.progress = h('progress', { max: 1, value: 0, 'aria-label': `Upload of ${one.path}` });
  one.note = h('span', { title: one.path }, one.path);
  one.buttons = h('span', { class: 'buttons' }, ...buttons);
  one.detail = h('small', {});
  one.row = h('div', { class: 'upload' }, one.note, one.detail, one.progress, one.buttons);
  rows.prepend(one.row);
}

function clear(one) {
  one.row.remove();
  if (!rows.firstChild) $('uploads').hidden = true;
}

// foldersIn returns a function that makes a folder at or beneath top, which was seen at a revision. It returns a path that
// the folder has in some revision, so that a file follows its folder also if the upload itself has made that.
export function foldersIn(top, seen) {
  const known = new Map([[top, Promise.resolve({ path: top, seen })]]);
  const make = path => find(parentOf(path)).then(above => makeFolder(join(above.path, nameOf(path)), above.seen));
  const find = path => {
    if (!known.has(path)) known.set(path, make(path).catch(error => { known.delete(path); throw error; }));
    return known.get(path);
  };
  return find;
}

// add uploads files of {path, file}. Without folders, which foldersIn returns, they go by their paths alone.
export function add(files, folders = async path => ({ path, seen: 0 })) {
  if (!files.length) return;
  if (!active.size) {
    batch = { files: 0, done: 0, replaced: 0, bytes: 0, doneBytes: 0, moved: 0, samples: [] };
    const clock = setInterval(() => (active.size ? summarize() : clearInterval(clock)), 250);
  }
  for (const { path, file, id } of files) {
    const left = unfinished.find(other => resumable.same(other, path, file));
    if (left) forget(left);
    waiting.push({ path, file, folders, id: id ?? left?.id, sent: 0 });
    batch.files++;
    batch.bytes += file.size;
  }
  next();
}

function forget(left) {
  unfinished = unfinished.filter(other => other !== left);
  left.row.remove();
}

function stopWaiting() {
  for (const one of waiting) {
    batch.bytes -= one.file.size;
    if (one.id) resumable.discard(one.id).catch(() => {}); // it expires anyway
  }
  waiting = [];
}

// next starts what may start. Uploads to one path go in turn, so that the last one stays.
function next() {
  while (active.size < atOnce) {
    const busy = [...active].map(one => one.path), i = waiting.findIndex(one => !busy.includes(one.path));
    if (i < 0) break;
    const [one] = waiting.splice(i, 1);
    active.add(one);
    run(one).finally(() => { active.delete(one); next(); });
  }
  summarize();
}

// tellReplaced says that an upload replaced a file. Its row outlasts those of new files.
function tellReplaced(one) {
  batch.replaced++;
  one.row.classList.add('replaced');
  const versions = h('a', { href: addressOf(one.path, 0), 'aria-label': `The versions of ${one.path}` }, 'its versions');
  put(one.detail, 'It replaced a file: the one before is among ', versions);
  rows.querySelectorAll('.replaced')[mostReplaced]?.remove();
}

// Chromium refuses to read a file that has changed since it was chosen. Firefox would send it cut to its old size.
function isUnchanged(file) {
  const part = file.size > mostReread ? file.slice(0, 1) : file;
  return part.arrayBuffer().then(bytes => bytes.byteLength === part.size, () => false);
}

// failure says why an upload failed and, if the server has not answered, what may have come of it.
function failure(one, error) {
  if (error.http || one.isStale) return explain(error);
  return `${explain(error)} ${one.mayBeStored ? 'It may have been stored: look in its folder.' : 'Nothing was stored.'}`;
}

// send uploads a file, and returns whether it replaced one, or was the same. In an outage it keeps its place among the
// active ones, so the queue behind it pauses.
async function send(one, tell) {
  const stop = new AbortController(), { signal } = stop, inPieces = can && one.file.size >= resumable.smallest;
  let upload = { id: one.id };
  one.cancel = () => {
    stop.abort(api.canceled());
    upload.cancel?.();
  };
  for (let tries = 1, arrived = 0, wait = firstPause; ; tries++) {
    one.isStale = !await isUnchanged(one.file);
    if (one.isStale) throw new Error('The file was changed or removed after you chose it. Choose it again.');
    try {
      const folder = await one.folders(parentOf(one.path));
      one.to = { path: join(folder.path, nameOf(one.path)), seen: folder.seen };
      one.found ??= await single.etagOf(one.to.path, signal);
      signal.throwIfAborted();
      upload = inPieces ? resumable.put(one, tell) : { done: single.put(one, tell, signal) };
      const { existed = Boolean(one.found), etag } = await upload.done;
      return existed && (etag?.replace('W/', '') === one.found ? 'same' : 'replaced');
    } catch (error) {
      one.id = upload.id;
      signal.throwIfAborted();
      if (!mayPass(error)) throw error;
      one.waitsFor = isBusy(error) ? 'the server takes uploads again' : await obstacle(signal);
      const isHeldByLostConnection = error.http === 423;
      if (one.waitsFor || isHeldByLostConnection || upload.arrived > arrived) tries = 0;
      if (tries === mostTries) throw error;
      arrived = Math.max(arrived, upload.arrived ?? 0);
    }
    do {
      await pause(wait, signal);
      wait = Math.min(2 * wait, longestPause);
      one.waitsFor = await obstacle(signal);
    } while (one.waitsFor);
    signal.throwIfAborted();
  }
}

async function run(one) {
  row(one, h('button', { 'aria-label': `Cancel ${one.path}`, onclick: () => one.cancel() }, 'Cancel'));
  const tell = done => {
    const sent = done * one.file.size;
    if (one.sent || !one.id) batch.moved += Math.max(0, sent - one.sent); // what had arrived before has no rate
    one.progress.value = done;
    one.sent = sent;
    one.mayBeStored ||= done === 1;
  };
  try {
    const outcome = await send(one, tell);
    tell(1);
    batch.done++;
    batch.doneBytes += one.file.size;
    one.note.textContent = `✓ ${one.path}`;
    one.row.classList.add('done');
    one.buttons.replaceChildren();
    if (outcome === 'replaced') tellReplaced(one);
    else one.detail.textContent = outcome === 'same' ? 'It had this content already' : size(one.file.size);
    rows.querySelectorAll('.done:not(.replaced)')[mostDone]?.remove();
  } catch (error) {
    batch.bytes -= one.file.size;
    one.detail.textContent = failure(one, error);
    one.detail.className = 'bad';
    one.row.classList.add('failed');
    if (one.isStale && one.id) resumable.discard(one.id).catch(() => {}); // it expires anyway
    const replace = upload => {
      clear(one);
      add([upload], one.folders);
    };
    failures.set(one.row, one);
    const again = one.again = () => (one.isStale ? pick(file => replace({ path: one.path, file })) : replace(one));
    one.buttons.replaceChildren(h('button', { 'aria-label': `Upload ${one.path} again`, onclick: again }, 'Again'),
      iconButton('close', `Remove ${one.path} from the list`, () => clear(one), 'quiet bare'));
  }
}

// start shows what an earlier page left unfinished. A page cannot open a file again by
// itself: somebody has to choose it.
export async function start() {
  if (can) return;
  let list;
  try { list = await resumable.unfinished(); } catch (error) {
    if (error.http) return; // the server takes every upload in one request
    throw error;
  }
  can = true;
  offer(list);
}

// offer shows unfinished uploads once nobody sends them. Without accounts, the list also has those of other people.
async function offer(list) {
  for (const one of list.filter(one => !one.active)) {
    unfinished.push(one);
    summarize();
    row(one, h('button', { 'aria-label': `Choose the file again to continue ${one.path}`, onclick: () => choose(one) }, 'Continue…'),
      h('button', { 'aria-label': `Discard ${one.path}`, onclick: () => attempt(() => discard(one)) }, 'Discard'));
    one.progress.value = one.offset / one.size;
    one.detail.textContent = `${size(one.offset)} of ${size(one.size)} arrived`;
  }
  const running = list.filter(one => one.active);
  if (!running.length) return;
  await new Promise(resolve => setTimeout(resolve, longestPause));
  offer((await resumable.unfinished().catch(() => running)).filter(one => running.some(({ id }) => id === one.id)));
}

async function discard(one) {
  const now = (await resumable.unfinished()).find(({ id }) => id === one.id);
  if (now?.active || now?.offset > one.offset) say('Somebody has continued that upload, so it stays.');
  else if (now) await resumable.discard(one.id);
  forget(one);
  clear(one);
}

function pick(chosen) {
  const input = h('input', { type: 'file' });
  input.onchange = () => input.files[0] && chosen(input.files[0]);
  input.click();
}

function choose(one) {
  pick(file => {
    if (resumable.same(one, one.path, file)) return add([{ path: one.path, file }]);
    one.detail.textContent = `${file.name} is another file, or has changed`;
    one.detail.className = 'bad';
  });
}

// dropped returns the files of a drop, those in folders too, and folders without any.
async function dropped(transfer) {
  const entries = [...transfer.items].map(item => item.webkitGetAsEntry?.()).filter(Boolean);
  if (!entries.length) return { files: [...transfer.files].map(file => ({ path: file.name, file })), empty: [] };
  const files = [], empty = [];
  const walk = async entry => {
    if (entry.isFile) files.push({ path: entry.fullPath.slice(1), file: await new Promise((resolve, reject) => entry.file(resolve, reject)) });
    else {
      const reader = entry.createReader();
      let count = 0;
      for (let some; (some = await new Promise((resolve, reject) => reader.readEntries(resolve, reject))).length; count += some.length) for (const one of some) await walk(one);
      if (!count) empty.push(entry.fullPath.slice(1));
    }
  };
  for (const entry of entries) await walk(entry);
  return { files, empty };
}

// acceptDrops has files that are dropped anywhere on the page uploaded to the folder that
// target returns, with the revision at which it is seen; none are taken while that is null.
export function acceptDrops(target) {
  let dragging = 0;
  const accepted = event => bringsFiles(event) && target() !== null;
  addEventListener('dragenter', event => { if (accepted(event)) { dragging++; $('drop').hidden = false; } });
  addEventListener('dragleave', event => { if (accepted(event) && --dragging <= 0) $('drop').hidden = true; });
  addEventListener('dragover', event => { if (accepted(event)) event.preventDefault(); });
  addEventListener('drop', event => {
    if (!accepted(event)) return;
    event.preventDefault();
    dragging = 0;
    $('drop').hidden = true;
    const { path: into, revision } = target();
    attempt(async () => {
      const { files, empty } = await dropped(event.dataTransfer), folders = foldersIn(into, revision);
      add(files.map(({ path, file }) => ({ path: join(into, path), file })), folders);
      for (const path of empty) await folders(join(into, path));
    });
  });
}
