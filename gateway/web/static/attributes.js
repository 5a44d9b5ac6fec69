// The attributes of a file or folder: a list in its details, and a dialog that edits them.
import { Problem, address, client } from './api.js';
import { attempt, cancelButton, h, modal, put, say } from './dom.js';
import { explain } from './errors.js';
import { iconButton } from './icons.js';
import { editable } from './state.js';
import { differingNames, isObject, memberOf, parse, showValue, textOf, valueOf } from './values.js';

/** @typedef {import('./values.js').Members} Members */

/** Returns the merge patch (RFC 7396) that turns one object into another. @param {Members} before @param {Members} after @returns {Members} */
function patchBetween(before, after) {
  const old = new Map(Object.entries(before));
  const removed = [...old.keys()].filter(name => !Object.hasOwn(after, name)).map(name => [name, null]);
  const changed = Object.entries(after).filter(([name, value]) => JSON.stringify(value) !== JSON.stringify(old.get(name)));
  const replaced = changed.map(([name, value]) => {
    const was = old.get(name);
    return [name, isObject(was) && isObject(value) ? patchBetween(was, value) : value];
  });
  return Object.fromEntries([...removed, ...replaced]);
}

/** Reports whether an attribute is a person's or a program's, not Stardust's own. @param {string} name */
const isShown = name => ['stardust/tags', 'stardust/metadata'].includes(name) || !/^(stardust|object-store)\//.test(name);

/** Returns the attributes that the page shows of a path. @param {string} path @param {number} at @returns {Promise<Members>} */
async function read(path, at) {
  const answer = await client.request(address('attributes', path, { at }), {});
  const all = /** @type {Members} */ (parse(await answer.text()));
  return Object.fromEntries(Object.entries(all).filter(([name]) => isShown(name)));
}

const mostQuoted = 60; // characters of a value in a sentence

/** @param {unknown} value */
function brief(value) {
  const text = value === null ? '' : [value].flat().map(textOf).join(', ');
  return text.length > mostQuoted ? `${text.slice(0, mostQuoted)}…` : text || 'none';
}

/**
 * Returns an element that will say how the attributes of two versions differ, as in “owner: ada → bob”.
 * @param {{path: string, since: number}} older @param {{path: string, since: number}} newer
 */
export function attributeChanges(older, newer) {
  const element = h('span');
  /** @param {Members[]} both */
  const draw = ([before, after]) =>
    put(element, ...differingNames(before, after).map(name => h('small', {}, h('b', {}, name), `: ${brief(memberOf(before, name))} → ${brief(memberOf(after, name))}`)));
  Promise.all([older, newer].map(({ path, since }) => read(path, since))).then(draw, () => {}); // a forgotten revision tells nothing
  return element;
}

/**
 * Fills a section of the details with the attributes of a path.
 * @param {HTMLElement} section @param {string} path @param {number} at the revision, or 0 for the present
 */
export async function drawAttributes(section, path, at) {
  try {
    const shown = Object.entries(await read(path, at));
    const editAndRedraw = async () => {
      await edit(path, Object.fromEntries(shown));
      await drawAttributes(section, path, at);
    };
    const button = editable() && h('button', { class: 'link', onclick: () => attempt(editAndRedraw) }, shown.length ? 'Edit attributes' : 'Add attributes');
    const rows = shown.flatMap(([name, value]) => [h('dt', {}, name), h('dd', {}, showValue(name, value, true))]);
    put(section, (shown.length > 0 || button) && h('h3', {}, 'Attributes'), shown.length > 0 && h('dl', {}, ...rows), button);
  } catch (error) {
    put(section, h('p', { class: 'notice' }, explain(error)));
  }
}

/** Returns a line of the dialog. @param {string} name @param {string} text */
function editableRow(name, text) {
  const row = h('div', { class: 'attribute' },
    h('input', { 'aria-label': 'Name', placeholder: 'Name', value: name, spellcheck: 'false' }),
    h('input', { 'aria-label': name ? `Value of ${name}` : 'Value', placeholder: 'Value', value: text, spellcheck: 'false' }));
  const remove = iconButton('close', name ? `Remove ${name}` : 'Remove', () => row.remove(), 'quiet bare');
  remove.setAttribute('type', 'button');
  row.append(remove);
  return row;
}

/**
 * Returns the attributes that the lines of the dialog say. It throws if a name is missing or repeated.
 * @param {HTMLElement} rows @param {Members} before @returns {Members}
 */
function readRows(rows, before) {
  /** @type {Map<string, unknown>} */
  const members = new Map();
  for (const row of rows.children) {
    const [nameInput, valueInput] = row.querySelectorAll('input');
    const isSameName = nameInput.value === nameInput.defaultValue;
    const name = isSameName ? nameInput.value : nameInput.value.trim();
    if (!name && !valueInput.value) continue;
    if (!name) throw new Error('Type a name for each value.');
    if (members.has(name)) throw new Error(`“${name}” is there twice.`);
    const isUnchanged = isSameName && valueInput.value === valueInput.defaultValue;
    members.set(name, isUnchanged ? before[name] : valueOf(valueInput.value));
  }
  return Object.fromEntries(members);
}

/** @param {Members} all @param {string[]} names @returns {Members} */
const pick = (all, names) => Object.fromEntries(names.map(name => [name, memberOf(all, name)]));

/**
 * Stores some attributes, if they still have the values that were seen. Otherwise it throws, and updates seen, so that
 * a second call replaces the other writer's values.
 * @param {string} path @param {Members} edited null removes an attribute @param {Members} seen
 */
async function store(path, edited, seen) {
  const names = Object.keys(edited);
  const expected = pick(seen, names);
  try {
    await client.patchAll({ paths: [path], patch: patchBetween(expected, edited), expected });
  } catch (error) {
    if (!(error instanceof Problem) || error.code !== 'stale_attribute') throw error;
    const present = pick(await read(path, 0), names);
    Object.assign(seen, present);
    const changes = differingNames(expected, present).map(name => `“${name}” to ${brief(present[name])}`);
    throw new Error(`Somebody changed ${changes.join(' and ') || 'an attribute'} meanwhile. Save again to replace that.`, { cause: error });
  }
}

/**
 * Lets a person edit attributes. The dialog stays open if the server refuses them, so nothing that was typed is lost.
 * @param {string} path @param {Members} before
 */
async function edit(path, before) {
  const seen = { ...before };
  const rows = h('div', {}, ...Object.entries(before).map(([name, value]) => editableRow(name, textOf(value))), editableRow('', ''));
  const fault = h('p', { class: 'bad', role: 'alert' });
  const addRow = () => rows.appendChild(editableRow('', '')).querySelector('input')?.focus();
  /** @param {Event} event */
  const save = async event => {
    event.preventDefault();
    try {
      const after = readRows(rows, before);
      const names = differingNames(before, after);
      if (names.length > 0) {
        await store(path, pick(after, names), seen);
        say('Saved the attributes');
      }
      rows.closest('dialog')?.close('yes');
    } catch (error) {
      fault.textContent = explain(error);
    }
  };
  await modal('Attributes', rows, h('button', { type: 'button', class: 'link', onclick: addRow }, 'Add another'),
    h('p', { class: 'soft' }, 'A value is text, or JSON such as 2026, true or ["paid"].'), fault,
    h('div', { class: 'buttons' }, cancelButton(), h('button', { class: 'primary', value: 'yes', onclick: save }, 'Save')));
}
