// The list under the search box: values that finish the typed text, each with its count.
import { client, zone } from './api.js';
import { $, field, h, put } from './dom.js';
import { enterList } from './folder.js';
import { place, user } from './state.js';

const typingPause = 150; // milliseconds

/** @type {import('../../../../client/typescript/src/index.js').Suggestion[]} */
let shown = [];
let active = -1; // -1 is the typed text itself
let asking = new AbortController();

function draw() {
  put($('suggestions'), ...shown.map(({ text, attribute, value, count }, i) =>
    h('li', { id: `suggestion-${i}`, role: 'option', 'aria-selected': String(i === active), onclick: () => choose(text) },
      h('small', {}, attribute), ' ', h('span', {}, value), ' ', h('b', {}, count.toLocaleString()))));
  $('suggestions').hidden = shown.length === 0;
  if (active < 0) $('query').removeAttribute('aria-activedescendant');
  else $('query').setAttribute('aria-activedescendant', `suggestion-${active}`);
}

/** @param {typeof shown} suggestions */
function show(suggestions) {
  asking.abort();
  shown = suggestions;
  active = -1;
  draw();
}

const hide = () => show([]);

async function suggest() {
  if (user.link) return; // a link shows no attributes
  show(shown); // so that Enter takes the newly typed text
  asking = new AbortController();
  const { signal } = asking;
  await new Promise(resolve => setTimeout(resolve, typingPause));
  if (signal.aborted) return;
  const typed = field('query').value.trim();
  const found = await client.suggestions(place.path, typed, { at: place.at, zone, asWords: true, looseAccents: true, signal }).catch(() => []); // the search itself says what is wrong
  if (!signal.aborted) show(found.filter(({ text }) => text !== typed));
}

/** @param {string} text */
function choose(text) {
  field('query').value = text;
  field('query').form?.requestSubmit();
}

function goToResults() {
  field('query').form?.requestSubmit(); // the latest typing may not have been searched for yet
  enterList();
}

/** @param {KeyboardEvent} event */
function key(event) {
  if (event.isComposing || shown.length === 0 && event.key !== 'ArrowDown') return;
  if (event.key === 'ArrowDown' && active + 1 < shown.length) active++;
  else if (event.key === 'ArrowDown') goToResults();
  else if (event.key === 'ArrowUp') active = (active < 0 ? shown.length : active) - 1;
  else if (event.key === 'Enter' && active >= 0) choose(shown[active].text);
  else if (event.key === 'Escape') hide();
  else return;
  event.preventDefault();
  event.stopPropagation();
  draw();
}

export function offerSuggestions() {
  $('query').addEventListener('input', suggest);
  $('query').addEventListener('focus', suggest);
  $('query').addEventListener('blur', hide);
  $('query').addEventListener('keydown', key);
  $('search').addEventListener('submit', hide);
  $('suggestions').addEventListener('mousedown', event => event.preventDefault()); // the box keeps the focus
}
