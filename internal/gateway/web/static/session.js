// Who is logged in, and whether the server is still there.
import { Problem, client, logIn, logOut } from './api.js';
import { $, attempt, dialog, field, h, put } from './dom.js';
import { explain, isUnreachable, sentence } from './errors.js';
import { user } from './state.js';

let known = false, hadDialog = false, isLinkGone = false;

/** Says what is wrong above the page; nothing, if the text is empty. @param {string} text */
function warn(text) {
  $('offline').hidden = !text;
  if ($('offline').textContent !== text) $('offline').textContent = text;
}

/** @param {boolean} locked */
function lock(locked) {
  if ($('login').hidden !== locked) return;
  document.body.classList.toggle('locked', locked);
  $('login').hidden = !locked;
  if (!locked) {
    if (hadDialog) dialog('dialog').showModal();
    return;
  }
  hadDialog = dialog('dialog').open;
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

/** Loads the page anew, so that no folder, typed text or upload of one account stays for another. */
function startOver() {
  user.isLeaving = true;
  blank();
  sessionStorage.clear();
  history.replaceState(null, '', '#/');
  location.reload();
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
    const { name = '', write, bounded, at = 0, lastRevision } = await client.info();
    if (isLinkGone) location.reload(); // an editor's save takes the file away for a moment
    known = true;
    Object.assign(user, { name, write, whole: !bounded, bound: at });
    const account = Boolean(name) && !user.link;
    $('who').hidden = $('logout').hidden = $('links').hidden = !account;
    $('storage').hidden = user.link;
    $('who').title = `Logged in as ${name}`;
    put($('who'), h('i', { 'aria-hidden': 'true' }, [...name][0]), h('span', {}, name, !write && h('small', {}, 'read-only')));
    lock(false);
    warn('');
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

/** Has the form for logging in shown whenever the server asks for a login. @param {() => Promise<void>} loggedIn */
export function offerLogin(loggedIn) {
  document.addEventListener('stranger', startOver, { once: true });
  document.addEventListener('unauthenticated', event => {
    if (/** @type {CustomEvent} */ (event).detail?.startsWith('Bearer')) askForToken();
    lock(true);
  });
  $('login').onsubmit = async event => {
    event.preventDefault();
    $('refused').textContent = '';
    try {
      await logIn(field('user').value, field('password').value);
      field('password').value = '';
      await loggedIn();
    } catch (error) {
      $('refused').textContent = error instanceof Problem && error.http === 401 ? sentence(error.message) : explain(error);
    }
  };
  $('logout').onclick = () => attempt(async () => {
    await logOut();
    startOver();
  });
}
