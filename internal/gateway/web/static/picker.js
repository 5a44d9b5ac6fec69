// A dialog for choosing a folder.
import { client, makeFolder } from './api.js';
import { cancelButton, checkName, faultLine, h, modal, put, submitButton } from './dom.js';
import { explain } from './errors.js';
import { icon, iconButton } from './icons.js';
import { join, parentOf, user } from './state.js';

const pageSize = 200;

/** Returns links to a folder and those above it. @param {string} path @param {(path: string) => object} attributes */
export function crumbs(path, attributes) {
  const names = path.split('/').filter(Boolean);
  return [user.home, ...names].flatMap((name, i) => [
    i > 0 && icon('right'),
    h('a', { ...attributes(names.slice(0, i).join('/')), title: name, 'aria-current': i === names.length && 'page' }, name),
  ]);
}

/**
 * Asks for a folder, and returns its path, or null.
 * @param {string} question @param {string} action @param {string} start
 * @param {Set<string> | null} moving paths that can go neither into themselves nor to where they are
 * @param {import('./dom.js').Child[]} notes stand above the buttons
 */
export async function pickFolder(question, action, start, moving, ...notes) {
  const parents = new Set([...moving ?? []].map(parentOf));
  const trail = h('nav', { class: 'crumbs', 'aria-label': 'Destination' }), folders = h('div', { class: 'folders', tabindex: '-1' }), fault = faultLine();
  const choose = submitButton(action, fault, async () => name.value && enterNew());
  const name = h('input', { 'aria-label': 'Name of the new folder', placeholder: 'Name of the new folder', hidden: true, spellcheck: 'false' });
  let path = start, visit = 0;

  const enable = name.oninput = () => { choose.disabled = !name.value && parents.size === 1 && parents.has(path); };

  /** @param {() => Promise<void>} action */
  const attempt = action => { fault.textContent = ''; return action().catch(error => { fault.textContent = explain(error); }); };

  /** @param {number} offset @param {number} [at] */
  const add = async (offset, at = 0) => {
    const mine = visit, { names = [], directories, revision } = await client.listing(path, { at, offset, limit: pageSize, names: true });
    if (mine !== visit) return;
    for (const one of names.slice(0, directories - offset)) {
      const to = join(path, one);
      folders.append(h('button', { type: 'button', class: 'quiet', disabled: moving?.has(to), onclick: () => show(to) }, icon('folder'), h('span', {}, one), icon('right')));
    }
    const more = h('button', { type: 'button', class: 'link', onclick: () => { more.remove(); attempt(() => add(offset + pageSize, revision)); } }, 'More folders');
    if (offset + pageSize < directories) folders.append(more);
    if (!directories) folders.append(h('p', { class: 'notice' }, 'No folders in here.'));
  };

  /** @param {string} to */
  const show = to => {
    [path, name.value, name.hidden] = [to, '', true];
    visit++;
    enable();
    put(trail, ...crumbs(path, above => ({ href: '#', onclick: (/** @type {Event} */ event) => { event.preventDefault(); show(above); } })));
    trail.scrollLeft = trail.scrollWidth;
    put(folders);
    folders.focus();
    attempt(() => add(0));
  };

  const enterNew = async () => {
    const { value } = name, to = join(path, value);
    checkName(value);
    await makeFolder(to);
    show(to);
  };
  name.onkeydown = event => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    attempt(enterNew);
  };
  const create = iconButton('new-folder', 'New folder', () => { name.hidden = false; name.focus(); }, 'quiet first');
  const closed = modal(question, trail, folders, name, ...notes, fault, h('div', { class: 'buttons' }, create, cancelButton(), choose));
  show(start);
  return await closed === action ? path : null;
}
