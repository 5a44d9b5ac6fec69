// Small helpers over the document. Text becomes text nodes: nothing that is stored
// is ever read as markup.
import { explain, isInterruption } from './errors.js';
import { focusChanged } from './gate.js';

/** @typedef {Node | string | null | undefined | false} Child */

/** @param {string} id */
export const $ = id => /** @type {HTMLElement} */ (document.getElementById(id));
/** @param {string} id */
export const field = id => /** @type {HTMLInputElement} */ ($(id));
/** @param {'dialog' | 'wide'} id */
export const dialog = id => /** @type {HTMLDialogElement} */ ($(id));

/** @param {Child[]} children */
const present = children => children.filter(child => child != null && child !== false);

/**
 * @template {string} Name
 * @param {Name} name @param {Record<string, unknown>} attributes @param {Child[]} children
 * @returns {Name extends keyof HTMLElementTagNameMap ? HTMLElementTagNameMap[Name] : HTMLElement}
 */
export function h(name, attributes = {}, ...children) {
  const svg = ['svg', 'rect', 'path'].includes(name);
  const element = svg ? document.createElementNS('http://www.w3.org/2000/svg', name) : document.createElement(name);
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith('on')) element.addEventListener(key.slice(2), value);
    else if (value === true) element.setAttribute(key, '');
    else if (value !== false && value != null) element.setAttribute(key, value);
  }
  element.append(...present(children));
  return element;
}

/** Replaces an element's children, leaving out those that are null or false. @param {Element} element @param {Child[]} children */
export const put = (element, ...children) => element.replaceChildren(...present(children));

/** Gives the focus to the list if it is within an element that is about to go. @param {Element} element */
export function leave(element) {
  if (element.contains(document.activeElement)) $('list').focus({ preventScroll: true });
}

let hide;

/**
 * Tells something for a moment, with a button to take it back when it has undo.
 * @param {string} text @param {(() => Promise<unknown>) | null} [undo]
 */
export function say(text, undo) {
  const status = $('status'), quiet = () => { leave(status); status.classList.remove('on'); status.replaceChildren(); };
  const back = () => { leave(status); attempt(undo); };
  if (!text) return quiet();
  put(status, text, undo && h('button', { onclick: back }, 'Undo'));
  status.classList.add('on');
  clearTimeout(hide);
  hide = setTimeout(quiet, undo ? 15000 : Math.max(4000, 90 * text.length));
}

/** Tells what is under way, until its outcome is told. @param {string} text */
export function sayBusy(text) {
  say(text);
  clearTimeout(hide);
}

/** Does something, and tells why if it fails. @param {() => unknown} action */
export async function attempt(action) {
  try { await action(); } catch (error) { if (error.name !== 'AbortError') say(explain(error)); }
}

/**
 * Returns a function that has an action run soon: never twice at a time, and once more if it is called meanwhile.
 * @param {() => unknown} action
 */
export function coalesced(action) {
  let wanted = false, running = false;
  return async () => {
    wanted = true;
    if (running) return;
    running = true;
    for (let pause = 50; wanted;) {
      await new Promise(resolve => setTimeout(resolve, pause));
      const began = performance.now();
      wanted = false;
      await attempt(action);
      pause = Math.max(250, performance.now() - began); // what is slow gets half of the server's time at most
    }
    running = false;
  };
}

/** @param {number | undefined} n */
export function size(n) {
  if (n == null) return '';
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let i = 0;
  for (; n >= 1024 && i < units.length - 1; i++) n /= 1024;
  return `${i && n < 100 ? n.toFixed(1) : Math.round(n)} ${units[i]}`;
}

/** @param {number} n @param {string} noun */
export const count = (n, noun) => `${n.toLocaleString()} ${noun}${n === 1 ? '' : 's'}`;

/** Joins the parts of a line of facts. @param {(string | false | undefined)[]} parts */
export const facts = (...parts) => parts.filter(Boolean).join(' · ');

const times = new Intl.DateTimeFormat([], { dateStyle: 'medium', timeStyle: 'short' });

/** @param {string | undefined} time */
export const when = time => (time ? times.format(new Date(time)) : '');

let answer = null;

/**
 * Shows a form in the dialog, and returns the value of the button that closed it; empty for Escape.
 * @param {string} question @param {Child[]} children @returns {Promise<string>}
 */
export function modal(question, ...children) {
  const box = dialog('dialog');
  answer?.(box.open ? '' : box.returnValue); // another question takes its place
  box.close();
  put(box, h('form', { method: 'dialog' }, h('h2', { id: 'question' }, question), ...children));
  box.returnValue = '';
  box.onclose = () => { if (!box.open && $('login').hidden) answer?.(box.returnValue); };
  const answered = new Promise(resolve => { answer = value => { answer = null; resolve(value); }; });
  resumeDialog();
  return answered;
}

/** Shows the question that waits for an answer, if there is one. The form for logging in hides it meanwhile. */
export function resumeDialog() {
  if (!answer || !$('login').hidden) return;
  dialog('dialog').showModal();
  focusChanged();
}

/** Says why a part of the page is missing. @param {unknown} error */
export const failure = error => h('p', { class: isInterruption(error) ? 'notice interrupted' : 'notice' }, explain(error));

export const faultLine = () => h('p', { class: 'bad', role: 'alert' });

/**
 * Returns a button that closes the dialog once its action has succeeded, so that a failure loses nothing that was typed.
 * @param {string} label is also what the dialog returns @param {HTMLElement} fault @param {() => Promise<unknown>} action
 */
export function submitButton(label, fault, action, classes = 'primary') {
  let isBusy = false;
  const onclick = async event => {
    event.preventDefault();
    if (isBusy) return;
    [isBusy, fault.textContent] = [true, ''];
    try {
      await action();
      fault.closest('dialog')?.close(label);
    } catch (error) {
      fault.textContent = explain(error);
      fault.scrollIntoView({ block: 'nearest' });
    }
    isBusy = false;
  };
  return h('button', { class: classes, onclick }, label);
}

export const cancelButton = () => h('button', { type: 'button', onclick: () => dialog('dialog').close('cancel') }, 'Cancel');

/** Throws unless a file or folder can have a name. @param {string} name */
export function checkName(name) {
  if (!name.trim()) throw new Error('Type a name.');
  if (name === '.' || name === '..') throw new Error(`“${name}” cannot be a name.`);
  if (name.includes('/')) throw new Error('A name cannot contain a slash.');
}

const kinds = {
  image: ['png', 'jpg', 'jpeg', 'gif', 'webp', 'avif', 'bmp', 'ico'], audio: ['mp3', 'wav', 'flac', 'm4a', 'ogg', 'oga', 'opus'],
  video: ['mp4', 'm4v', 'mov', 'webm', 'ogv'], pdf: ['pdf'],
  text: ['txt', 'md', 'markdown', 'csv', 'tsv', 'log', 'json', 'yaml', 'yml', 'toml', 'go', 'py', 'js', 'ts', 'c', 'h', 'rs', 'sh', 'css', 'html', 'xml', 'svg', 'dust', 'ini', 'conf', 'mod', 'sum', 'mjs', 'cjs', 'jsx', 'tsx', 'rb', 'java', 'kt', 'php', 'sql', 'lua', 'swift', 'cpp', 'hpp', 'cc', 'cs', 'diff', 'patch', 'tex', 'rst', 'bat', 'ps1', 'lock', 'env', 'gitignore', 'txtar'],
};
/** @param {string} name */
export const ending = name => name.match(/\.([^./]*)$/)?.[1].toLowerCase() ?? '';
/** @param {string} name */
export const kindOf = name => Object.keys(kinds).find(kind => kinds[kind].includes(ending(name))) ?? '';
