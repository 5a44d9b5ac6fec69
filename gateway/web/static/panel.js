// What is known of one file or directory: a preview, its versions, its chunks.
import { $, h, size, when, kindOf, say } from './dom.js';
import * as api from './api.js';
import { client } from './api.js';
import { compare } from './diff.js';
import { fill } from './preview.js';
import { drawSharing } from './sharing.js';

// shown is the file or directory whose details are open.
export let shown = null;

export function close() { shown = null; $('panel').hidden = true; $('panel').replaceChildren(); }

export function title(text) {
  return h('div', { class: 'title' }, h('h2', { tabindex: '-1' }, text), h('button', { 'aria-label': 'Close the details', onclick: close }, '✕'));
}

export function show(...children) {
  shown = null;
  $('panel').hidden = false;
  $('panel').replaceChildren(...children);
  $('panel').querySelector('h2').focus({ preventScroll: true });
}

// tell says in the open details what somebody did to what they show. They stay as they
// are until again is asked for: somebody may be reading.
export function tell(text, again) {
  $('panel').querySelector('.told')?.remove();
  $('panel').querySelector('.title').after(h('p', { class: 'told', role: 'status' }, text, again ? h('button', { onclick: again }, 'Show') : null));
}

export async function details(path, item, { at, write, restorable, whole, actions }) {
  const directory = item.kind === 'directory', name = item.name || 'This file';
  const preview = h('div', { class: 'preview' }), versions = h('ul', { class: 'versions', 'aria-label': 'Versions' }), sharing = h('div', { class: 'sharing' });
  const download = h('button', { class: 'primary', onclick: () => save(path, directory, at) }, directory ? 'Download as zip' : 'Download');
  show(title(name), directory ? '' : preview,
    h('div', { class: 'buttons' }, download, ...(write && !at ? [h('button', { onclick: actions.rename }, 'Rename'), h('button', { onclick: actions.move }, 'Move'), h('button', { class: 'danger', onclick: actions.remove }, 'Delete')] : []),
      at && restorable ? h('button', { onclick: () => restore(path, at) }, 'Restore') : null,
      actions.share ? h('button', { onclick: actions.share }, 'Share') : null),
    h('dl', { class: 'facts' }, ...[['Size', directory ? '' : `${size(item.size)}${item.size >= 1024 ? ` (${item.size.toLocaleString()} bytes)` : ''}`], ['Changed', when(item.time)], ['Revision', item.revision], ['SHA-256', item.digest?.['#sha256'] ?? '']]
      .filter(([, value]) => value !== '' && value !== undefined).flatMap(([key, value]) => [h('dt', {}, key), h('dd', {}, String(value))])),
    sharing, item.entity ? h('h3', {}, 'Versions') : '', versions);
  shown = item;
  if (!directory) fill(preview, path, at, item);
  try {
    const all = item.entity ? await client.history(path, at) : [];
    versions.append(...all.reverse().map((version, i) => h('li', {}, h('span', {}, `Revision ${version.since}`, h('small', {}, `${when(version.time)}${version.size == null ? '' : ` · ${size(version.size)}`}${version.name === item.name ? '' : ` · as ${version.name}`}`)),
      directory ? null : h('span', { class: 'buttons' },
        i + 1 < all.length && kindOf(name) === 'text' ? h('button', { onclick: () => compare(name, all[i + 1], version) }, 'Diff') : null,
        h('button', { onclick: () => fill(preview, pathOf(version), version.since, version) }, 'View'),
        h('button', { onclick: () => save(pathOf(version), false, version.since) }, 'Save'),
        i > 0 && restorable ? h('button', { onclick: () => restore(path, version.since, pathOf(version)) }, 'Restore') : null))));
    if (!directory) await drawSharing(sharing, path, all.filter(version => !at || version.since <= at), { at, whole });
  } catch (error) { say(error.message); }
}

// pathOf returns where a version was, which may be an earlier name.
const pathOf = version => version.path.slice(1);

async function restore(path, revision, from = path) {
  try {
    await client.copy({ from, at: revision, to: path, replace: true });
    say(`Restored as it was at revision ${revision}`);
  } catch (error) { say(error.message); }
}

// save downloads a file, or a directory as a zip, of some of its children only.
export function save(path, directory, at, only) {
  const link = h('a', { href: api.address('files', path, { at, format: directory ? 'zip' : undefined, only }), download: '' });
  document.body.append(link);
  link.click();
  link.remove();
}
