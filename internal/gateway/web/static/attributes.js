// The attributes of a file or folder: a list in its details, and a dialog that edits them.
import { Problem, address, client } from './api.js';
import { attempt, cancelButton, h, modal, put, say } from './dom.js';
import { explain } from './errors.js';
import { ValueField } from './field.js';
import { iconButton } from './icons.js';
import { editable } from './state.js';
import { differingNames, isObject, labels, localText, memberOf, parse, showValue } from './values.js';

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
  const text = value === null ? '' : [value].flat().map(localText).join(', ');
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
      section.querySelector('button')?.focus(); // a commit may have replaced the button that opened the dialog
      await drawAttributes(section, path, at);
    };
    const button = editable() && h('button', { class: 'link', onclick: () => attempt(editAndRedraw) }, shown.length ? 'Edit attributes' : 'Add attributes');
    const rows = shown.flatMap(([name, value]) => [h('dt', {}, name), h('dd', {}, showValue(name, value, true))]);
    const hadFocus = section.contains(document.activeElement);
    put(section, (shown.length > 0 || button) && h('div', { class: 'line' }, h('h3', {}, 'Attributes'), button), shown.length > 0 && h('dl', {}, ...rows));
    for (const value of section.querySelectorAll('dd')) if (value.scrollHeight > value.clientHeight) value.tabIndex = 0; // so that keys can scroll it
    if (hadFocus && button) button.focus({ preventScroll: true });
  } catch (error) {
    put(section, h('p', { class: 'notice' }, explain(error)));
  }
}

/** Returns the value that another file has for an attribute, or null. Labels are always a list. @param {string} name */
async function exampleOf(name) {
  if (name === labels) return [];
  try {
    const where = [JSON.stringify({ [name]: { $exists: true } })];
    const { found } = await client.search('', '', { where, limit: 1 });
    return memberOf(found?.[0]?.attributes, name);
  } catch {
    return null; // saving says what is wrong with the name
  }
}

/** A line of the dialog. */
class Row {
  /** @param {string} name empty for a new attribute @param {unknown} value */
  constructor(name, value) {
    this.nameInput = h('input', { 'aria-label': 'Name', placeholder: 'Name', value: name, spellcheck: 'false', onchange: () => this.learnType() });
    this.field = new ValueField(name ? `Value of ${name}` : 'Value', value);
    if (name === labels && typeof value === 'string') this.field.model = []; // so that a second label can follow
    const remove = iconButton('close', name ? `Remove ${name}` : 'Remove', () => this.element.remove(), 'quiet bare');
    remove.setAttribute('type', 'button');
    this.element = h('div', { class: 'attribute' }, this.nameInput, this.field.element, remove);
  }

  get name() {
    const { value, defaultValue } = this.nameInput;
    return value === defaultValue ? value : value.trim();
  }

  /** Gives a new attribute the type that other files have for it, so that one search finds them all. */
  async learnType() {
    const { name, field } = this;
    if (field.stored !== null || !name) return;
    const example = await exampleOf(name);
    if (name === this.name) field.model = example;
  }
}

/**
 * Returns the attributes that the lines of the dialog say, and what the server is to read their texts as. It throws if a
 * name is missing or repeated, or if a value does not fit its type.
 * @param {Row[]} rows
 */
async function readRows(rows) {
  /** @type {Map<string, import('./field.js').Edited>} */
  const members = new Map();
  for (const row of rows) {
    const { name, field } = row;
    if (!row.element.isConnected || !name && field.isEmpty) continue;
    if (!name) throw new Error('Type a name for each value.');
    if (members.has(name)) throw new Error(`“${name}” is there twice.`);
    await row.learnType();
    members.set(name, field.read(name));
  }
  const values = Object.fromEntries([...members].map(([name, { value }]) => [name, value]));
  const types = Object.fromEntries([...members].flatMap(([name, { type }]) => (type ? [[name, type]] : [])));
  return { values, types };
}

/** @param {Members} all @param {string[]} names @returns {Members} */
const pick = (all, names) => Object.fromEntries(names.map(name => [name, memberOf(all, name)]));

/**
 * Stores some attributes, if they still have the values that were seen. Otherwise it throws, and updates seen, so that
 * a second call replaces the other writer's values.
 * @param {string} path @param {Members} edited null removes an attribute @param {Members} seen
 * @param {Record<string, string>} allTypes what the server reads the typed texts as
 */
async function store(path, edited, seen, allTypes) {
  const names = Object.keys(edited);
  const expected = pick(seen, names);
  const patch = patchBetween(expected, edited);
  const types = Object.fromEntries(Object.entries(allTypes).filter(([name]) => Object.hasOwn(patch, name)));
  const zone = Object.keys(types).length > 0 ? Intl.DateTimeFormat().resolvedOptions().timeZone : undefined;
  try {
    await client.patchAll({ paths: [path], patch, expected, types, zone });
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
  const rows = [...Object.entries(before).map(([name, value]) => new Row(name, value)), new Row('', null)];
  const table = h('div', {}, ...rows.map(row => row.element));
  const fault = h('p', { class: 'bad', role: 'alert' });
  const addRow = () => {
    const row = new Row('', null);
    rows.push(row);
    table.append(row.element);
    row.nameInput.focus();
  };
  /** @param {Event} event */
  const save = async event => {
    event.preventDefault();
    try {
      const { values, types } = await readRows(rows);
      const names = differingNames(before, values);
      if (names.length > 0) {
        await store(path, pick(values, names), seen, types);
        say('Saved the attributes');
      }
      table.closest('dialog')?.close('yes');
    } catch (error) {
      fault.textContent = explain(error);
      fault.scrollIntoView({ block: 'nearest' });
    }
  };
  await modal('Attributes', table, h('button', { type: 'button', class: 'link', onclick: addRow }, 'Add another'),
    h('p', { class: 'soft' }, 'A value keeps its type; double quotes make it text. A new attribute gets the type that other files have, or else is text or JSON, such as 2026-12-31, 9.5 or ["paid"].'), fault,
    h('div', { class: 'buttons' }, cancelButton(), h('button', { class: 'primary', value: 'yes', onclick: save }, 'Save')));
}
