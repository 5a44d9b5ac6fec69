// The page: it connects the address, the server's commits and the buttons with the views.
import { newFolder } from './actions.js';
import { client } from './api.js';
import { updateContent } from './content.js';
import { $, attempt, coalesced, field, say } from './dom.js';
import * as folder from './folder.js';
import { guardInput } from './gate.js';
import { addIcons } from './icons.js';
import { offerKeys } from './keys.js';
import { showLinks } from './links.js';
import { follow } from './live.js';
import * as panel from './panel.js';
import { check, offerLogin } from './session.js';
import { addressed, arrive, editable, go, join, parentOf, place, user } from './state.js';
import { storage } from './storage.js';
import { offerSuggestions } from './suggestions.js';
import * as timeline from './timeline.js';
import * as uploads from './uploads.js';

const linkCheckPause = 15_000; // in milliseconds; a link to one revision has no stream that would end with it

let started = false, shown = false, alone = false;

document.addEventListener('place', ({ detail: before }) => {
  const differs = (...members) => !shown || members.some(member => before[member] !== place[member]);
  if (differs('path', 'at', 'query', 'deleted')) folder.show(before.path && parentOf(before.path) === place.path && !place.query && !place.deleted ? before.path : '');
  else if (differs('open')) folder.reveal();
  if (differs('path', 'at', 'deleted')) timeline.show(differs('path'));
  if (differs('path', 'at', 'open')) {
    if (place.open) panel.details(place.open);
    else panel.hide();
  }
  shown = true;
});

// route shows what the address names. A file is shown in its folder.
async function route() {
  const { hash } = location, to = addressed();
  const node = to.path && await client.listing(to.path, { at: to.at, limit: 1, names: true }).then(listing => listing.node, () => null); // the folder's view says why
  if (hash !== location.hash || alone) return;
  arrive(node?.kind === 'file' ? { ...to, path: parentOf(to.path), open: to.path } : to);
}

// begin shows the page for the first time. A link may be to one file, which has no folder then.
async function begin() {
  started = true;
  const shared = user.link && await client.listing('', { limit: 1 }).then(({ node }) => node, () => null);
  alone = shared?.kind === 'file';
  user.home = shared?.name || user.home;
  if (!alone) return route();
  $('browser').hidden = $('search').hidden = true;
  $('panel').classList.add('alone');
  place.at = user.bound;
  return panel.details('');
}

// catchUp asks how things stand, at the start and whenever commits may have been missed.
async function catchUp() {
  const latest = await check();
  if (latest === null) return;
  if (!started) await begin();
  else if (shown) {
    folder.catchUp(latest);
    timeline.reread();
  }
  panel.catchUp();
  updateContent();
  if (user.write) await attempt(uploads.start);
}

const catchUpSoon = coalesced(catchUp);

function told(message) {
  if (typeof message === 'string') return catchUpSoon();
  panel.changed(message);
  updateContent(message);
  if (!shown) return;
  folder.changed(message);
  timeline.refresh();
}

async function connect() {
  await catchUp();
  if (user.bound) setInterval(catchUpSoon, linkCheckPause);
  else await follow(told);
}

function search() {
  const query = field('query').value.trim();
  if (query !== place.query) go({ query, deleted: false, open: '' }, { replace: Boolean(place.query) });
}

function upload(input, pathOf) {
  uploads.add([...input.files].map(file => ({ path: join(place.path, pathOf(file)), file })), uploads.foldersIn(place.path, folder.seen()));
  input.value = '';
}

let typing;
$('query').oninput = () => {
  clearTimeout(typing);
  if (!/[=<>]\s*$/.test(field('query').value)) typing = setTimeout(search, 250); // after a sign, a value is still to come
};
$('search').onsubmit = event => { event.preventDefault(); search(); };
$('storage').onclick = () => attempt(storage);
$('links').onclick = () => attempt(showLinks);
$('folder').onclick = () => attempt(() => newFolder(folder.seen()));
$('choose').onclick = () => $('file').click();
$('choose-folder').onclick = () => $('folder-files').click();
$('file').onchange = () => upload($('file'), file => file.name);
$('folder-files').onchange = () => {
  upload($('folder-files'), file => file.webkitRelativePath);
  say('The browser leaves out empty folders. To upload those too, drop the folder on this page.');
};
$('skip').onclick = event => { event.preventDefault(); $('list').focus(); };
$('theme').onclick = () => {
  const dark = (document.documentElement.dataset.theme ?? (matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light')) === 'dark';
  localStorage.theme = document.documentElement.dataset.theme = dark ? 'light' : 'dark';
};
if (localStorage.theme) document.documentElement.dataset.theme = localStorage.theme;

addEventListener('popstate', () => { if (started) route(); });

guardInput();
addIcons();
offerKeys();
offerSuggestions();
uploads.acceptDrops(() => (editable() ? { path: place.path, revision: folder.seen() } : null));
offerLogin(connect, uploads.pending);
await connect();
