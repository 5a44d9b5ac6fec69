// The keys that work anywhere on the page, and the dialog that lists all keys.
import { $, dialog, h, modal } from './dom.js';
import * as panel from './panel.js';

const control = /Mac|iP/.test(navigator.platform) ? '⌘' : 'Ctrl';
const keys = [
  ['/', 'Search'],
  ['↓ ↑', 'Go from the search box to the list, and through the list'],
  ['Enter', 'Open a file or folder'],
  ['i', 'Show its details'],
  ['Backspace', 'Go to the folder above'],
  ['Space', 'Select; with Shift, a range'],
  [`${control}+A`, 'Select all'],
  ['F2', 'Rename'],
  ['Delete', 'Delete'],
  [`${control}+Z`, 'Undo, while the page offers it'],
  ['Esc', 'Clear the selection, or close the details'],
  ['?', 'Show these keys'],
];

function listKeys() {
  modal('Keys', h('dl', { class: 'keys' }, ...keys.flatMap(([key, what]) => [h('dt', {}, h('kbd', {}, key)), h('dd', {}, what)])),
    h('div', { class: 'buttons' }, h('button', { class: 'primary' }, 'Close')));
}

/** @param {KeyboardEvent} event */
function isUndo({ key, code, ctrlKey, metaKey, shiftKey, altKey }) {
  const isZ = /^[ -~]$/.test(key) ? key.toLowerCase() === 'z' : code === 'KeyZ'; // a layout of another script has no z
  return isZ && (ctrlKey || metaKey) && !shiftKey && !altKey;
}

/** @param {KeyboardEvent} event */
function key(event) {
  if (dialog('dialog').open || dialog('wide').open) return;
  if (event.key === 'Escape') panel.close();
  if (event.target instanceof Element && event.target.matches('input:not([type=checkbox], [type=range])')) return;
  if (event.key === '/') $('query').focus();
  else if (event.key === '?') listKeys();
  else if (isUndo(event)) $('status').querySelector('button')?.click();
  else return;
  event.preventDefault(); // or an undo would take back the typing in the search box
}

export function offerKeys() {
  addEventListener('keydown', key);
  $('keys').onclick = listKeys;
}
