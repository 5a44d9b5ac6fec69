// The question for a folder.
import { client } from './api.js';
import { makeFolder } from './change.js';
import { checkName, faultLine, h, put, submitButton } from './dom.js';
import { explain } from './errors.js';
import { icon, iconButton } from './icons.js';
import { join, nameOf, parentOf, user } from './state.js';

const pageSize = 200;

/** Returns links to a folder and those above it. @param {string} path @param {(path: string) => object} attributes */
export function crumbs(path, attributes) {
  const names = path.split('/').filter(Boolean);
  return [user.home, ...names].flatMap((name, i) => [
    i > 0 && icon('right'),
    h('a', { ...attributes(names.slice(0, i).join('/')), title: name, 'aria-current': i === names.length && 'page' }, name),
  ]);
}

/** Returns what asks for a folder. It stays where the user has gone, also if it is asked again. @param {string} start */
export function folderPicker(start) {
  const trail = h('nav', { class: 'crumbs', 'aria-label': 'Destination' }), folders = h('div', { class: 'folders', tabindex: '-1' }), fault = faultLine();
  const name = h('input', { 'aria-label': 'Name of the new folder', placeholder: 'Name of the new folder', hidden: true, spellcheck: 'false' });
  let path = start, seen = 0, visit = 0, choose = h('button'), moving = new Set(), parents = new Set();

  const enable = name.oninput = () => { choose.disabled = !name.value && parents.size === 1 && parents.has(path); };

  /** @param {() => Promise<void>} action */
  const attempt = action => { fault.textContent = ''; return action().catch(error => { fault.textContent = explain(error); }); };

  /** @param {number} offset @param {number} [at] */
  const add = async (offset, at = 0) => {
    const mine = visit, { names = [], directories, revision } = await client.listing(path, { at, offset, limit: pageSize, names: true });
    if (mine !== visit) return;
    seen = revision;
    for (const one of names.slice(0, directories - offset)) {
      const to = join(path, one);
      folders.append(h('button', { type: 'button', class: 'quiet', disabled: moving.has(to), onclick: () => show(to) }, icon('folder'), h('span', {}, one), icon('right')));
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
    checkName(name.value);
    const made = await makeFolder(join(path, name.value), seen);
    seen = made.seen;
    show(made.path);
  };
  name.onkeydown = event => {
    if (event.key !== 'Enter') return;
    event.preventDefault();
    attempt(enterNew);
  };
  const create = iconButton('new-folder', 'New folder', () => { name.hidden = false; name.focus(); }, 'quiet first');

  return {
    /**
     * @param {string} title @param {string} label of the button
     * @param {Set<string> | null} paths can go neither into themselves nor to where they are
     * @param {import('./dom.js').Child[]} notes stand above the buttons
     * @returns {import('./change.js').Question}
     */
    question(title, label, paths, ...notes) {
      moving = paths ?? new Set();
      parents = new Set([...moving].map(parentOf));
      choose = submitButton(label, fault, async () => name.value && enterNew());
      return { title, body: [trail, folders, name, ...notes, fault], buttons: [create, choose], opened: () => show(path) };
    },
    /** Returns the members of a request that name the folder. */
    destination: () => ({ into: path, intoSeen: seen }),
    name: () => nameOf(path) || user.home,
  };
}
