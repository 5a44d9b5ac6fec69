// A field that edits an attribute's value. The server reads the typed text, and the field shows how. A list is edited as chips.
import { client, inZone, zone } from './api.js';
import { h, when } from './dom.js';
import { explain } from './errors.js';
import { icon } from './icons.js';
import { plainSpelling } from './locale.js';
import { elementsOf, partsOf, unquoted } from './typed.js';
import { dateKindOf, isScalar, parse, shownText, textOf, valueOf } from './values.js';

const days = new Intl.DateTimeFormat([], { dateStyle: 'long', timeZone: 'UTC' });

/** @param {unknown} value @returns {value is unknown[]} */
const isList = value => Array.isArray(value) && value.every(isScalar);

/** Returns the text to edit. A time with a zone is in the browser's. @param {unknown} value */
function editableText(value) {
  if (dateKindOf(value) !== 'time') return /^["[{]/.test(textOf(value)) ? JSON.stringify(value) : textOf(value);
  const time = new Date(String(value));
  time.setUTCMinutes(time.getUTCMinutes() - time.getTimezoneOffset());
  return time.toUTCString().slice(5, -4); // the server would keep ISO 8601 as it is, without the zone
}

/** Returns a value's type, and what it stands for. @param {unknown} value */
function describe(value) {
  const dateKind = dateKindOf(value), text = textOf(value);
  if (dateKind) return dateKind === 'date' ? `date, ${days.format(new Date(text))}` : `time, ${when(text)}`;
  if (!isScalar(value)) return Array.isArray(value) ? 'list' : 'object';
  return typeof value === 'string' ? 'text' : `${typeof value === 'boolean' ? 'boolean' : 'number'}, ${JSON.stringify(value)}`;
}

export class ValueField {
  isLabels = false; // which are a list of texts, whatever was stored
  /** @type {unknown[]} The chips of a list. */
  #elements;
  #chips = h('span', { class: 'chips' });
  #reading = h('span', { 'aria-live': 'polite' });
  #asText = h('input', { type: 'checkbox', onchange: () => this.showReading() });
  #choice = h('label', { hidden: true }, this.#asText, 'Keep as text');
  #asked = 0; // only the last reading is shown

  /** @param {string} label @param {unknown} stored null for a new attribute */
  constructor(label, stored) {
    this.stored = stored;
    this.#elements = isList(stored) ? [...stored] : [];
    const text = stored === null || isList(stored) ? '' : editableText(stored);
    this.input = h('input', {
      'aria-label': label, placeholder: isList(stored) ? 'Add, then Enter' : 'Value', value: text, spellcheck: 'false', 'data-repeats': true,
      oninput: () => this.showReading(), onkeydown: (/** @type {KeyboardEvent} */ event) => this.#key(event),
    });
    this.element = h('div', { class: 'value' }, this.#chips, this.input, h('small', {}, this.#reading, this.#choice));
    this.#drawChips();
  }

  get isEmpty() { return !this.input.value && this.#elements.length === 0; }

  get #isList() { return this.isLabels || isList(this.stored); }

  /** Returns the value. It throws if the text is unclear. */
  async read() {
    const hasSameElements = !isList(this.stored) || JSON.stringify(this.#elements) === JSON.stringify(this.stored);
    if (this.stored !== null && hasSameElements && this.input.value === this.input.defaultValue) return this.stored;
    const elements = [...this.#elements], typed = await this.#readTyped();
    if (!this.#isList && elements.length === 0) return typed[0];
    for (const one of typed) if (typeof one !== 'string' || !elements.includes(one)) elements.push(one); // numbers may repeat, but labels do not
    return elements;
  }

  /** Returns the value, or the elements, that the typed text stands for. @returns {Promise<unknown[]>} */
  async #readTyped() {
    const text = this.input.value;
    if (this.isLabels || this.#isList && Array.isArray(valueOf(text))) return elementsOf(text);
    const texts = this.#isList ? partsOf(text) : [text];
    if (this.#asText.checked || texts.length === 0) return texts.map(unquoted);
    return (await inZone(() => client.values(texts.map(plainSpelling), zone))).map(({ json = '', problem }, i) => {
      if (problem) throw new Error(`${texts[i].trim()} ${problem}.`);
      return parse(json);
    });
  }

  /** Says beneath the field how its text is read, and offers to keep the text instead. */
  async showReading() {
    const asked = ++this.#asked, isTyped = !this.isLabels && this.input.value !== this.input.defaultValue;
    const [textContent, className] = !isTyped ? ['', ''] : await this.#readTyped().then(all => [all.map(describe).join('; '), ''], error => [explain(error), 'bad']);
    if (asked !== this.#asked) return;
    Object.assign(this.#reading, { textContent, className });
    this.#choice.hidden = !textContent || textContent === 'text' && !this.#asText.checked;
  }

  /** Turns the typed text into chips. @param {KeyboardEvent} event */
  async #key(event) {
    const text = this.input.value;
    if (event.key !== 'Enter' || event.isComposing || !this.#isList || !text) return;
    event.preventDefault(); // a second Enter saves
    const elements = await this.read().catch(() => null); // the reading says why
    if (!isList(elements) || text !== this.input.value) return;
    [this.#elements, this.input.value] = [[...elements], ''];
    this.#drawChips();
    this.showReading();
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
