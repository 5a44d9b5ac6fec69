// What is known of one file or folder: a preview, its versions, its chunks.
import * as actions from './actions.js';
import { client } from './api.js';
import { attributeChanges, drawAttributes } from './attributes.js';
import { choiceOf } from './change.js';
import { compare } from './diff.js';
import { $, h, put, attempt, count, dialog, facts, failure, kindOf, leave, size, when } from './dom.js';
import { save, saveFolder } from './download.js';
import { enlarge } from './folder.js';
import { iconButton } from './icons.js';
import { share } from './links.js';
import { preview } from './preview.js';
import { restore } from './restore.js';
import { drawSharing } from './sharing.js';
import { editable, go, join, nameOf, open, place, user, within } from './state.js';
import { view } from './viewer.js';

const firstVersions = 8;

// shown is the file or folder whose details are open, with its path and the revision at which it was read.
let shown = null;

export function hide() {
  shown = null;
  leave($('panel'));
  $('panel').hidden = true;
  put($('panel'));
}

export function close() {
  if ($('panel').hidden || $('panel').classList.contains('alone')) return;
  hide();
  go({ open: '' }, { replace: true });
  $('list').focus({ preventScroll: true });
}

export function title(text, subtitle) {
  const back = () => (place.open && history.state?.opened ? history.back() : close());
  return h('div', { class: 'title' }, h('div', {}, h('h2', { tabindex: '-1' }, text), subtitle && h('p', { class: 'soft' }, subtitle)), iconButton('close', 'Close the details', back, 'quiet bare'));
}

export function show(...children) {
  shown = null;
  $('panel').hidden = false;
  put($('panel'), ...children);
  // The keys stay with the list, unless the details cover it.
  if (document.activeElement !== $('list') || getComputedStyle($('panel')).position === 'fixed') $('panel').querySelector('h2').focus({ preventScroll: true });
}

// tell says in the open details what somebody did to what they show. They stay as they
// are until they are asked for again: somebody may be reading. But a visitor must not keep what the owner took back.
function tell(text, path) {
  if (user.link) {
    dialog('wide').close();
    return details(shown.path);
  }
  const { kind } = shown, again = () => (path === place.open ? details(path) : open(path, kind === 'file'));
  $('panel').querySelector('.banner')?.remove();
  $('panel').querySelector('.title').after(h('p', { class: 'banner', role: 'status' }, h('span', {}, text), path !== undefined && h('button', { onclick: again }, 'Show')));
}

// changed tells what a commit did to what is shown.
export function changed(commit) {
  if (!shown || place.at || commit.revision <= shown.read) return;
  const change = commit.changes.find(({ entity }) => entity === shown.entity), by = commit.author ? ` by ${commit.author}` : '';
  if (change?.action === 'moved') tell(`It is ${change.path} now.`, join(change.path));
  else if (commit.more || commit.changes.some(({ path, from = path }) => within(shown.path, join(path)) || within(shown.path, join(from)))) catchUp(by);
}

// catchUp tells if the path has something else now than is shown, and reads again what an outage has kept away.
export async function catchUp(by = '') {
  if ($('panel').querySelector('.interrupted')) return details(place.open);
  const mine = shown;
  if (!mine || place.at) return;
  const now = await client.listing(mine.path, { limit: 1 }).then(({ node, revision }) => ({ ...node, read: revision }), error => (error.http === 404 ? null : mine));
  if (mine !== shown) return;
  if (!now) {
    const removed = !user.link && await client.history(mine.path, mine.read, { entity: true }).then(all => all.at(-1).removed, () => false);
    if (mine === shown && (removed || !$('panel').querySelector('.banner'))) tell(removed ? `It was deleted${by}.` : 'It is not here any more.');
  } else if (now.digest?.['#sha256'] !== mine.digest?.['#sha256']) tell(`It was changed${by}.`, mine.path);
  else {
    $('panel').querySelector('.banner')?.remove();
    if (now.entity === mine.entity) mine.read = Math.max(mine.read, now.read);
    if (now.revision !== mine.revision) await redrawAttributes(mine, now.revision);
  }
}

// redrawAttributes updates the attributes and the versions, and leaves the preview as it is.
async function redrawAttributes(mine, revision) {
  if (!mine.path || user.link) return;
  mine.revision = revision;
  drawAttributes($('panel').querySelector('.attributes'), mine.path, 0, () => choiceOf(mine.path, mine.read));
  const all = await client.history(mine.path).catch(() => null); // the listed versions still hold
  if (all && mine === shown && mine.revision === revision) listVersions($('panel').querySelector('.versions'), mine.path, all.reverse(), firstVersions);
}

// restoreVersion gives the file that had a path at a revision the content and the attributes of one version.
async function restoreVersion(path, seen, version) {
  const [to] = await restore({ paths: [path], seen, at: version.at, from: version.path }) ?? [];
  if (to && place.open === path && !place.at) await (to === path ? details(path) : open(to, true));
}

function tools(node) {
  const { at } = place, { path } = node, chosen = () => choiceOf(path, node.read), tool = (name, label, action, classes = '') => iconButton(name, label, () => attempt(action), `quiet ${classes}`);
  return h('div', { class: 'tiles' },
    tool('download', 'Download', () => (node.kind === 'file' ? save : saveFolder)(path, at), 'main'),
    user.name && !user.link ? tool('link', 'Share', () => share(chosen(), at)) : null,
    at && user.write ? tool('restore', 'Restore', () => restore({ paths: [path], seen: at, at })) : null,
    editable() && tool('rename', 'Rename', () => actions.rename(chosen())),
    editable() && tool('move', 'Move', () => actions.move(chosen())),
    user.write && tool('copy', 'Copy', () => actions.copy(chosen())),
    editable() && tool('trash', 'Delete', () => actions.remove(chosen()), 'danger'));
}

// details shows the file or folder at a path, at the place's revision.
export async function details(path) {
  const { at } = place, waiting = title(nameOf(path));
  show(waiting);
  let listing;
  try { listing = await client.listing(path, { at, limit: 1 }); } catch (error) { return waiting.after(failure(error)); }
  if (!waiting.isConnected) return;
  const { node } = listing, isFile = node.kind === 'file', file = { path, at, name: node.name, size: node.size, symlink: node.symlink, digest: node.digest };
  const mine = { ...node, path, read: listing.revision };
  const versions = h('ul', { class: 'entries versions', 'aria-label': 'Versions' }), sharing = h('div', { class: 'sharing' });
  const attributes = h('section', { class: 'attributes' });
  const figures = [['Size', isFile && count(node.size, 'byte')], ['Revision', String(node.revision)], ['SHA-256', node.digest?.['#sha256']]].filter(([, value]) => value);
  show(title(node.name, facts(node.symlink && 'Symbolic link', isFile ? size(node.size) : count(listing.count, 'item'), when(node.modified))),
    isFile && h('div', { class: 'frame', onclick: event => { if (event.target.matches('.preview > img')) enlarge(file); } },
      preview(file), iconButton('expand', 'Large view', () => enlarge(file), 'bare expand')),
    tools(mine), attributes, !user.link && h('h3', {}, 'Versions'), versions, sharing,
    h('dl', { class: 'facts' }, ...figures.flatMap(([key, value]) => [h('dt', {}, key), h('dd', {}, value)])));
  shown = mine;
  if (user.link) return isFile && drawSharing(sharing, path, [node], { at, whole: false });
  if (path) drawAttributes(attributes, path, at, () => choiceOf(path, mine.read));
  try {
    const all = (await client.history(path, at)).reverse();
    listVersions(versions, path, all, firstVersions);
    if (isFile) await drawSharing(sharing, path, all.filter(version => version.kind === 'file' && version.since <= listing.revision), { at, whole: user.whole });
  } catch (error) { put(versions, h('li', {}, failure(error))); }
}

const content = version => version?.digest?.['#sha256'];

// listVersions lists the first of a path's versions, the newest first.
function listVersions(list, path, all, most) {
  put(list, ...all.slice(0, most).map((version, i) => {
    const older = all[i + 1], file = { path: join(version.path), at: version.since, name: version.name, size: version.size };
    const date = when(version.time) || `Revision ${version.since}`, current = !all[0].until && join(all[0].path) === path ? all[0] : null;
    const button = (label, action) => h('button', { onclick: () => attempt(action) }, label);
    return h('li', {},
      h('span', { title: `Revision ${version.since}` }, date,
        h('small', {}, version === current && h('em', {}, 'Current '), facts(version.author && `by ${version.author}`, size(version.size), content(older) && content(older) === content(version) && 'same content', path && file.path !== path && `as ${version.name === nameOf(path) ? version.path : version.name}`)),
        older && attributeChanges(older, version)),
      version.kind === 'file' && h('span', { class: 'buttons' },
        user.write && version !== current && button('Restore', () => restoreVersion(path, shown.read, file)),
        content(older) && content(older) !== content(version) && ['text', ''].includes(kindOf(version.name)) && button('Diff', () => compare(version.name, older, version)),
        button('View', () => view(file, facts(date, version.author && `by ${version.author}`))), button('Save', () => save(file.path, file.at))));
  }), all.length > most && h('li', {}, h('button', { class: 'link', onclick: () => listVersions(list, path, all, most + 200) }, `${count(all.length - most, 'earlier version')}…`)));
}
