// The attributes of a file or folder: a list in its details, and a dialog that edits them.
import { address, client } from './api.js';
import { attempt, cancelButton, h, modal, put, say } from './dom.js';
import { explain } from './errors.js';
import { iconButton } from './icons.js';
import { editable } from './state.js';

/** @typedef {Record<string, unknown>} Members */

// Where a browser has JSON.rawJSON, numbers keep their digits. A double would round a long identifier.
const exactJSON = /** @type {{rawJSON?: (text: string) => unknown, isRawJSON?: (value: unknown) => boolean}} */ (JSON);

/** @param {string} text @returns {unknown} */
function parse(text) {
  /** @param {string} _name @param {unknown} value @param {{source: string}} [context] */
  const keepDigits = (_name, value, context) => (typeof value === 'number' && context && exactJSON.rawJSON ? exactJSON.rawJSON(context.source) : value);
  return JSON.parse(text, keepDigits);
}

/** Returns the value that typed text stands for: what it says as JSON, or else the text itself. @param {string} text */
function valueOf(text) {
  try {
    return parse(text) ?? text;
  } catch {
    return text;
  }
}

/** Is the reverse of valueOf. Text needs quotes only if it would be read as something else. @param {unknown} value */
function textOf(value) {
  const isPlain = typeof value === 'string' && valueOf(value) === value && !/[\r\n]/.test(value);
  return isPlain ? value : JSON.stringify(value);
}

/** @param {unknown} value @returns {value is Members} */
const isObject = value => typeof value === 'object' && value !== null && !Array.isArray(value) && !exactJSON.isRawJSON?.(value);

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

/**
 * Fills a section of the details with the attributes of a path.
 * @param {HTMLElement} section @param {string} path @param {number} at the revision, or 0 for the present
 */
export async function drawAttributes(section, path, at) {
  try {
    const answer = await client.request(address('attributes', path, { at }), {});
    const revision = Number(answer.headers.get('Stardust-Revision'));
    const all = /** @type {Members} */ (parse(await answer.text()));
    const shown = Object.entries(all).filter(([name]) => isShown(name));
    const editAndRedraw = async () => {
      await edit(path, Object.fromEntries(shown), revision);
      await drawAttributes(section, path, at);
    };
    const button = editable() && h('button', { class: 'link', onclick: () => attempt(editAndRedraw) }, shown.length ? 'Edit attributes' : 'Add attributes');
    const rows = shown.flatMap(([name, value]) => [h('dt', {}, name), h('dd', {}, textOf(value))]);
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

/**
 * Lets a person edit attributes. The dialog stays open if the server refuses them, so nothing that was typed is lost.
 * @param {string} path @param {Members} before @param {number} revision the node's, when before was read
 */
async function edit(path, before, revision) {
  const rows = h('div', {}, ...Object.entries(before).map(([name, value]) => editableRow(name, textOf(value))), editableRow('', ''));
  const fault = h('p', { class: 'bad', role: 'alert' });
  const addRow = () => rows.appendChild(editableRow('', '')).querySelector('input')?.focus();
  /** @param {Event} event */
  const save = async event => {
    event.preventDefault();
    try {
      const patch = patchBetween(before, readRows(rows, before));
      if (Object.keys(patch).length > 0) {
        await client.patch(path, patch, { expectedRevision: revision });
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
