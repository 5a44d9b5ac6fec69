// The attributes of a file or folder: a list in its details, and a dialog that edits them.
import { address, client } from './api.js';
import { perform } from './change.js';
import { attempt, failure, faultLine, h, put, submitButton } from './dom.js';
import { explain } from './errors.js';
import { ValueField } from './field.js';
import { iconButton } from './icons.js';
import { editable } from './state.js';
import { existingSpelling } from './typed.js';
import { differingNames, isObject, labels, localText, memberOf, parse, showValue } from './values.js';

/** @typedef {import('./values.js').Members} Members */
/** @typedef {import('./change.js').Choice} Choice */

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

const mostQuoted = 60; // characters of a value in a line about a change

/** @param {unknown} value */
const wholeText = value => (value === null ? '' : [value].flat().map(localText).join(', ')) || 'none';

/** Returns a line such as “owner: ada → bob”. Of long values, it has the part in which they begin to differ. @param {string} name @param {Members[]} both */
function changeLine(name, both) {
  const [before, after] = both.map(all => wholeText(memberOf(all, name)));
  let same = 0;
  while (same < before.length && before[same] === after[same]) same++;
  const from = Math.max(0, same - mostQuoted + 20), to = from + mostQuoted;
  return h('small', {}, h('b', {}, name), ': ', [before, after].map(text => `${from ? '…' : ''}${text.slice(from, to)}${text.length > to ? '…' : ''}`).join(' → '));
}

/**
 * Returns an element that will say how the attributes of two versions differ.
 * @param {{path: string, since: number}} older @param {{path: string, since: number}} newer
 */
export function attributeChanges(older, newer) {
  const element = h('span');
  /** @param {Members[]} both */
  const draw = both => put(element, ...differingNames(both[0], both[1]).map(name => changeLine(name, both)));
  Promise.all([older, newer].map(({ path, since }) => read(path, since))).then(draw, () => {}); // a forgotten revision tells nothing
  return element;
}

/** Returns a line for each value that a file has now, and that a version lacks. @param {string} path @param {{path: string, at: number}} version */
export async function lostAttributes(path, version) {
  const both = await Promise.all([read(path, 0), read(version.path, version.at)]);
  return differingNames(both[0], both[1]).filter(name => Object.hasOwn(both[0], name)).map(name => changeLine(name, both));
}

/**
 * Fills a section of the details with the attributes of a path.
 * @param {HTMLElement} section @param {string} path @param {number} at the revision, or 0 for the present @param {() => Choice} chosen
 */
export async function drawAttributes(section, path, at, chosen) {
  try {
    const shown = Object.entries(await read(path, at));
    const editAndRedraw = async () => {
      await edit(chosen());
      section.querySelector('button')?.focus(); // a commit may have replaced the button that opened the dialog
      await drawAttributes(section, path, at, chosen);
    };
    const button = editable() && h('button', { class: 'link', onclick: () => attempt(editAndRedraw) }, shown.length ? 'Edit attributes' : 'Add attributes');
    const rows = shown.flatMap(([name, value]) => [h('dt', {}, name), h('dd', {}, showValue(name, value, true))]);
    const hadFocus = section.contains(document.activeElement);
    put(section, (shown.length > 0 || button) && h('div', { class: 'line' }, h('h3', {}, 'Attributes'), button), shown.length > 0 && h('dl', {}, ...rows));
    for (const value of section.querySelectorAll('dd')) if (value.scrollHeight > value.clientHeight) value.tabIndex = 0; // so that keys can scroll it
    if (hadFocus && button) button.focus({ preventScroll: true });
  } catch (error) {
    put(section, failure(error));
  }
}

/** A line of the dialog. */
class Row {
  #takesExisting = h('input', { type: 'checkbox', checked: true });
  #offered = h('span');
  #offer = h('small', {}, h('label', {}, this.#takesExisting, this.#offered));

  /** @param {string} name empty for a new attribute @param {unknown} value @param {string[]} known the names that other files have */
  constructor(name, value, known) {
    this.known = known;
    this.field = new ValueField(name ? `Value of ${name}` : 'Value', value);
    const oninput = () => {
      this.field.isLabels = this.name === labels && !isObject(value);
      this.field.showReading();
      this.#offer.hidden = this.#existingName === this.#typedName;
      this.#offered.textContent = `Use the existing name “${this.#existingName}”`;
    };
    this.nameInput = h('input', { 'aria-label': 'Name', placeholder: 'Name', value: name, spellcheck: 'false', autocapitalize: 'none', list: 'attribute-names', oninput });
    this.#takesExisting.onchange = oninput;
    this.field.element.append(this.#offer);
    oninput();
    const remove = iconButton('close', name ? `Remove ${name}` : 'Remove', () => this.element.remove(), 'quiet bare');
    remove.setAttribute('type', 'button');
    this.element = h('div', { class: 'attribute' }, this.nameInput, this.field.element, remove);
  }

  /** @returns {string} */
  get #typedName() {
    const { value, defaultValue } = this.nameInput;
    return value === defaultValue ? value : value.trim();
  }

  /** A search tells Amount from amount, so a second spelling would hide the file. @returns {string} */
  get #existingName() { return this.nameInput.value === this.nameInput.defaultValue ? this.#typedName : existingSpelling(this.#typedName, this.known); }

  get name() { return this.#takesExisting.checked ? this.#existingName : this.#typedName; }
}

/** Returns the attributes that the lines of the dialog say. It throws if a name is missing or repeated, or a value is unclear. @param {Row[]} rows */
async function readRows(rows) {
  /** @type {Map<string, unknown>} */
  const members = new Map();
  for (const { name, field, element } of rows) {
    if (!element.isConnected || !name && field.isEmpty) continue;
    if (!name) throw new Error('Type a name for each value.');
    if (members.has(name)) throw new Error(`“${name}” is there twice.`);
    members.set(name, await field.read().catch(error => { throw new Error(`“${name}”: ${explain(error)}`); }));
  }
  return Object.fromEntries(members);
}

/** @param {Members} all @param {string[]} names @returns {Members} */
const pick = (all, names) => Object.fromEntries(names.map(name => [name, memberOf(all, name)]));

/** @param {unknown} value @returns {value is string[]} */
const isTexts = value => Array.isArray(value) && value.every(one => typeof one === 'string');

/**
 * Returns the members of a request that stores what was edited. Labels are added and removed one by one, so those of others stay.
 * @param {Members} before when the dialog was opened @param {Members} after @param {Members} present
 */
function requestFor(before, after, present) {
  const had = memberOf(before, labels) ?? [], has = memberOf(after, labels), edited = differingNames(before, after);
  const merge = edited.includes(labels) && isTexts(had) && isTexts(has) &&
    { add: { [labels]: has.filter(one => !had.includes(one)) }, remove: { [labels]: had.filter(one => !has.includes(one)) } };
  const names = edited.filter(name => !merge || name !== labels);
  return { patch: patchBetween(pick(present, names), pick(after, names)), ...merge };
}

const mostSampled = 500; // files whose attributes' names are offered

/** Returns the names of the attributes of the latest files, the commonest first. */
async function namesInUse() {
  const names = [];
  for await (const { attributes = {} } of client.find('', {}, { orderBy: '-$modified', limit: mostSampled })) names.push(...Object.keys(attributes).filter(isShown));
  return [...new Set([labels, ...[...Map.groupBy(names, name => name).values()].sort((a, b) => b.length - a.length).map(([name]) => name)])];
}

/** Lets a person edit attributes. @param {Choice} choice */
function edit(choice) {
  const known = [labels], table = h('div'), fault = faultLine(), names = h('datalist', { id: 'attribute-names' });
  /** @type {Row[]} */
  const rows = [];
  const sampled = namesInUse().then(all => {
    known.splice(0, 1, ...all);
    put(names, ...all.map(value => h('option', { value })));
    for (const row of rows) row.nameInput.dispatchEvent(new Event('input'));
  }, () => {}); // a name can still be typed
  let [before, after, present] = /** @type {Members[]} */ ([{}, {}, {}]);
  /** @param {string} name @param {unknown} value */
  const addRow = (name, value) => {
    const row = new Row(name, value, known);
    rows.push(row);
    table.append(row.element);
    return row;
  };
  const another = h('button', { type: 'button', class: 'link', onclick: () => addRow('', null).nameInput.focus() }, 'Add another');
  const save = submitButton('Save', fault, async () => {
    await sampled;
    after = await readRows(rows);
  });
  return perform({
    name: 'attributes', choice, hasInput: true,
    async ask({ paths: [path], seen }) {
      present = await read(path, seen).catch(error => (rows.length > 0 ? present : Promise.reject(error))); // what was typed must come back
      if (rows.length === 0) {
        before = present;
        for (const [name, value] of [...Object.entries(before), ['', null]]) addRow(String(name), value);
      }
      const theirs = differingNames(before, present).map(name => changeLine(name, [before, present]));
      const changed = theirs.length > 0 && h('p', {}, 'These attributes have changed. Save replaces only those that you have edited.', ...theirs);
      return { title: 'Attributes', body: [changed, table, names, another, fault], buttons: [save] };
    },
    async run({ paths, seen }, write) {
      if (differingNames(before, after).length === 0) return '';
      await write('POST', 'v1/patch', { paths, seen, ...requestFor(before, after, present) });
      return 'Saved the attributes';
    },
  });
}
