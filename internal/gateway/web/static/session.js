// Who is logged in, and whether the server is still there.
import { Problem, client, logIn, logOut } from './api.js';
import { answerButton, namesOf } from './change.js';
import { $, attempt, cancelButton, count, dialog, field, h, modal, put, resumeDialog } from './dom.js';
import { explain, isUnreachable, sentence } from './errors.js';
import { user } from './state.js';

const mostLost = 1000; // uploads that are listed

let known = false, isLinkGone = false, title = '';
/** @type {() => string[]} Returns the paths of the uploads that have not ended. */
let pendingUploads = () => [];

/** Says what is wrong above the page; nothing, if the text is empty. @param {string} text */
function warn(text) {
  $('offline').hidden = !text;
  if ($('offline').textContent !== text) $('offline').textContent = text;
}

/** Returns the title of the open dialog, if it has a field. */
const typingIn = () => document.querySelector('#dialog[open]:has(input:not([readonly], [hidden])) h2')?.textContent ?? '';
let typedIn = ''; // when the login ended

/** @param {boolean} locked */
function lock(locked) {
  if ($('login').hidden !== locked) return;
  document.body.classList.toggle('locked', locked);
  $('login').hidden = !locked;
  if (!locked) {
    document.title = title;
    return resumeDialog();
  }
  [title, document.title] = [document.title, 'Stardust'];
  typedIn = typingIn();
  dialog('dialog').close();
  dialog('wide').close();
  $('refused').textContent = known ? 'Your login has ended. Log in again.' : '';
  field('user').value ||= user.name;
  $(user.name || $('user').hidden ? 'password' : 'user').focus();
}

/** Takes all that the server has sent off the screen. */
function blank() {
  document.body.classList.add('locked');
  document.title = 'Stardust';
  for (const id of ['wide', 'dialog', 'panel', 'list']) put($(id));
  dialog('wide').close();
}

/**
 * Loads the page anew, so that no folder, typed text or upload of one account or database stays for another.
 * @param {boolean} isAgreed the user knows what is lost
 */
function startOver(isAgreed) {
  const uploads = pendingUploads(), typed = $('login').hidden ? typingIn() : typedIn;
  const lost = { name: user.name, total: uploads.length, uploads: uploads.slice(0, mostLost), typed };
  user.isLeaving = true;
  blank();
  sessionStorage.clear();
  if (!isAgreed && (lost.total > 0 || typed)) sessionStorage.lost = JSON.stringify(lost);
  history.replaceState(null, '', '#/');
  location.reload();
}

/** Says what the page has dropped before it was loaded anew. Another account is told no names. */
function tellLost() {
  if (!sessionStorage.lost) return;
  /** @type {{name: string, total: number, uploads: string[], typed: string}} */
  const { name, total, uploads, typed } = JSON.parse(sessionStorage.lost), isOwn = name === user.name;
  delete sessionStorage.lost;
  modal('Some work was dropped', h('p', {}, 'The database, the account or its rights have changed, so the page has started over.'),
    total > 0 && h('p', { class: 'bad' }, `${count(total, 'file')} ${total === 1 ? 'was' : 'were'} not uploaded.`),
    total > 0 && isOwn && h('ul', { class: 'entries links' }, ...uploads.map(path => h('li', {}, path))),
    Boolean(typed) && h('p', { class: 'bad' }, `What was typed in ${isOwn ? `“${typed}”` : 'a dialog'} was not saved.`),
    h('div', { class: 'buttons' }, h('button', { class: 'primary', autofocus: true }, 'Close')));
}

/** Logs out, after a question if that ends uploads. */
async function leave() {
  const uploads = pendingUploads();
  const answer = uploads.length > 0 && await modal('Log out?', h('p', {}, `${count(uploads.length, 'file')} will not be uploaded: ${namesOf(uploads)}.`),
    h('div', { class: 'buttons' }, cancelButton(), answerButton('Log out', 'primary danger')));
  if (uploads.length > 0 && answer !== 'Log out') return;
  await logOut();
  startOver(true);
}

/** Changes the form for a server that has one token instead of accounts. */
function askForToken() {
  $('user').hidden = $('user-label').hidden = true;
  field('user').required = false;
  $('password-label').textContent = 'Token';
  $('token-hint').hidden = false;
}

/** Asks the server what the user may do, and returns its latest revision; null, having said why, if it does not tell. */
export async function check() {
  try {
    const { name = '', write, bounded, at = 0, lastRevision, database = '', databases, login } = await client.info();
    if (isLinkGone) location.reload(); // an editor's save takes the file away for a moment
    known = true;
    Object.assign(user, { name, write, whole: !bounded, bound: at, database });
    const account = Boolean(name) && !user.link;
    $('who').hidden = $('links').hidden = !account;
    $('logout').hidden = !login;
    Object.assign($('database'), { hidden: !database, textContent: database, title: databases ? 'All databases' : database }, databases && { href: databases });
    $('storage').hidden = user.link;
    $('who').title = `Logged in as ${name}`;
    put($('who'), h('i', { 'aria-hidden': 'true' }, [...name][0]), h('span', {}, name, !write && h('small', {}, 'read-only')));
    lock(false);
    warn('');
    tellLost();
    return lastRevision;
  } catch (error) {
    const http = error instanceof Problem ? error.http : 0;
    if (user.link && http === 404) {
      isLinkGone = true;
      blank();
    }
    if (isLinkGone) warn('This link has expired or was revoked, or what it showed is gone.');
    else if (isUnreachable(error)) warn('The server cannot be reached, so this page may be out of date. Trying again…');
    else warn(http === 401 ? '' : explain(error));
    return null;
  }
}

/**
 * Has the form for logging in shown whenever the server asks for a login.
 * @param {() => Promise<void>} loggedIn @param {typeof pendingUploads} uploads
 */
export function offerLogin(loggedIn, uploads) {
  pendingUploads = uploads;
  document.addEventListener('stranger', () => startOver(false), { once: true });
  document.addEventListener('unauthenticated', event => {
    if (/** @type {CustomEvent} */ (event).detail?.startsWith('Bearer')) askForToken();
    lock(true);
  });
  $('login').onsubmit = async event => {
    event.preventDefault();
    $('refused').textContent = '';
    try {
      const { value: secret } = field('password'); // a pasted name or token often brings a space along
      await logIn(field('user').value.trim(), $('user').hidden ? secret.trim() : secret);
      field('password').value = '';
      await loggedIn();
    } catch (error) {
      $('refused').textContent = error instanceof Problem && error.http === 401 ? sentence(error.message) : explain(error);
    }
  };
  $('logout').onclick = () => attempt(leave);
}
