// Adding labels to files and folders, and removing them.
import { client } from './api.js';
import { describe, inBatches, perform } from './change.js';
import { faultLine, h, put, submitButton } from './dom.js';
import { place } from './state.js';
import { asTyped, elementsOf, existingSpelling } from './typed.js';
import { labels } from './values.js';

const mostPatched = 40_000; // paths in one request
const mostOffered = 12;

/** @param {string[]} texts @param {string} conjunction */
const listed = (texts, conjunction) => texts.map(text => `“${text}”`).join(` ${conjunction} `);

/** Returns the parts of a form for labels. It offers the folder's commonest labels, and the spellings that exist. */
function labelForm() {
  const input = h('input', { 'aria-label': 'Label', placeholder: 'Labels, with commas between them', autocapitalize: 'none' });
  const typed = () => elementsOf(input.value).map(one => (typeof one === 'string' ? one : JSON.stringify(one)));
  /** @param {string} path @param {number} [limit] */
  const labelsIn = (path, limit) => client.facets(labels, path, {}, { limit }).then(all => all.filter(({ value }) => typeof value === 'string'), () => []); // a label can still be typed
  const known = labelsIn('').then(all => all.map(({ value }) => String(value)));
  const respelled = () => known.then(all => typed().map(text => existingSpelling(text, all)));
  const takesExisting = h('input', { type: 'checkbox', checked: true }), spellings = h('span'), offer = h('label', { class: 'line', hidden: true }, takesExisting, spellings);
  const offerSpellings = input.oninput = async () => {
    const others = (await respelled()).filter((text, i) => text !== typed()[i]);
    [offer.hidden, spellings.textContent] = [others.length === 0, `Use the existing spelling ${listed(others, 'and')}`];
  };
  const chips = h('p', { class: 'chips' }), fault = faultLine();
  labelsIn(place.path, mostOffered).then(all => put(chips, ...all.map(({ value, count }) => {
    const onclick = () => {
      input.value = asTyped(String(value));
      input.focus();
      offerSpellings();
    };
    return h('button', { type: 'button', class: 'chip', onclick }, String(value), ' ', h('small', {}, count.toLocaleString()));
  })));
  const check = async () => { if (typed().length === 0) throw new Error('Type a label.'); };
  return {
    body: [input, offer, chips, fault],
    buttons: [submitButton('Add', fault, check, 'primary last'), submitButton('Remove', fault, check, '')], // Enter takes the first
    texts: async () => [...new Set(takesExisting.checked ? await respelled() : typed())],
  };
}

/** A search finds a label in any spelling, so all of those are removed. @param {import('./change.js').Choice} choice */
export function label(choice) {
  const { body, buttons, texts: typedTexts } = labelForm();
  return perform({
    name: 'label', choice, hasInput: true,
    ask: ({ paths }) => ({ title: `Label ${describe(paths)}`, body, buttons }),
    async run({ paths, seen }, write, answer) {
      const texts = await typedTexts(), change = answer === 'Add' ? { add: { [labels]: texts } } : { remove: { [labels]: texts }, anySpelling: true };
      let hasChanged = false;
      await inBatches('Labeling', paths, async part => {
        const { headers } = await write('POST', 'v1/patch', { paths: part, seen, ...change });
        hasChanged ||= headers.get('Stardust-Commit') !== '0';
      }, mostPatched);
      if (answer === 'Add') return `Added ${listed(texts, 'and')} to ${describe(paths)}`;
      return hasChanged ? `Removed ${listed(texts, 'and')} from ${describe(paths)}` : `Nothing that you selected has the label ${listed(texts, 'or')}.`;
    },
  });
}
