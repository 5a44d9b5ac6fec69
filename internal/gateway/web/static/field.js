// A field that edits an attribute's value, and keeps its type. A list is edited as chips.
import { h } from './dom.js';
import { icon } from './icons.js';
import { checkNumber, elementsOf, unquoted } from './typed.js';
import { dateKindOf, isNumber, isObject, isScalar, shownText, textOf, valueOf } from './values.js';

/** @typedef {import('./typed.js').ServerType} ServerType */
/** @typedef {{value: unknown, type?: ServerType}} Edited type applies to the value's text, or to the texts in a list */

/** @param {unknown} value @returns {ServerType | undefined} */
function serverTypeOf(value) {
  if (typeof value === 'boolean') return 'boolean';
  return isNumber(value) ? 'number' : dateKindOf(value);
}

/** @param {unknown} value @returns {value is unknown[]} */
const isList = value => Array.isArray(value) && value.every(isScalar);

/** Returns the text to edit. A time with a zone is in the browser's. @param {unknown} value */
function editableText(value) {
  if (dateKindOf(value) !== 'time') return textOf(value);
  const time = new Date(String(value));
  time.setUTCMinutes(time.getUTCMinutes() - time.getTimezoneOffset());
  return time.toISOString().replace('T', ' ').replace(/(\.000)?Z$/, '');
}

/** Returns typed JSON that is of the same kind as an object or an array. @param {string} text @param {unknown} model @param {string} name */
function structureLike(text, model, name) {
  const value = valueOf(text);
  if (isObject(model) ? isObject(value) : Array.isArray(value)) return value;
  throw new Error(`“${name}” holds ${isObject(model) ? 'an object, such as {"pages": 3}' : 'an array, such as [{"page": 1}]'}. Write it in JSON.`);
}

export class ValueField {
  /** @type {unknown[]} The chips of a list. */
  #elements;
  #chips = h('span', { class: 'chips' });

  /** @param {string} label @param {unknown} stored null for a new attribute */
  constructor(label, stored) {
    this.stored = stored;
    /** A value of the type that the field keeps; null for any type. */
    this.model = stored;
    this.#elements = isList(stored) ? [...stored] : [];
    const text = stored === null || isList(stored) ? '' : editableText(stored);
    this.input = h('input', {
      'aria-label': label, placeholder: isList(stored) ? 'Add, then Enter' : 'Value', value: text, spellcheck: 'false',
      onkeydown: (/** @type {KeyboardEvent} */ event) => this.#key(event),
    });
    this.element = h('div', { class: 'value' }, this.#chips, this.input);
    this.#drawChips();
  }

  get isEmpty() { return !this.input.value && this.#elements.length === 0; }

  get isUnchanged() {
    const hasSameElements = !isList(this.stored) || JSON.stringify(this.#elements) === JSON.stringify(this.stored);
    return this.stored !== null && hasSameElements && this.input.value === this.input.defaultValue;
  }

  /** The type that all elements of the model have. */
  get #elementType() {
    const types = new Set([this.model].flat().map(serverTypeOf));
    return types.size === 1 ? [...types][0] : undefined;
  }

  /** Returns the value. It throws if the text is unclear, or cannot have the model's type. @param {string} name @returns {Edited} */
  read(name) {
    if (this.isUnchanged) return { value: this.stored };
    if (isList(this.model) || this.#elements.length > 0) {
      this.#addTyped();
      for (const element of this.#elements) if (typeof element === 'string' && this.#elementType === 'number') checkNumber(element, name);
      return { value: [...this.#elements], type: this.#elementType };
    }
    const text = this.input.value;
    if (isNumber(this.model ?? valueOf(text))) checkNumber(text, name);
    const isNewStructure = this.stored === null && !isScalar(valueOf(text));
    if (this.model === null || isNewStructure || unquoted(text) !== null) return { value: valueOf(text) };
    if (!isScalar(this.model)) return { value: structureLike(text, this.model, name) };
    return { value: text, type: serverTypeOf(this.model) };
  }

  /** @param {KeyboardEvent} event */
  #key(event) {
    if (event.key !== 'Enter' || event.isComposing || !isList(this.model) || !this.input.value) return;
    event.preventDefault(); // a second Enter saves
    this.#addTyped();
  }

  /** Turns the typed text into chips. */
  #addTyped() {
    const type = this.#elementType;
    for (const element of elementsOf(this.input.value, type)) {
      if (type || !this.#elements.includes(element)) this.#elements.push(element); // numbers may repeat, but labels do not
    }
    this.input.value = '';
    this.#drawChips();
  }

  #drawChips() {
    this.#chips.replaceChildren(...this.#elements.map((element, i) => {
      const onclick = () => {
        this.#elements.splice(i, 1);
        this.#drawChips();
        this.input.focus();
      };
      const text = shownText(element);
      return h('button', { type: 'button', class: 'chip', 'aria-label': `Take out ${text}`, onclick }, h('span', {}, text), icon('close'));
    }));
  }
}
