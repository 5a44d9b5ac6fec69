// Errors as sentences for people. The server's messages are for programmers: they name
// operations and entities.
import { Problem } from './vendor/stardust.js';

/** @type {Record<string, (name: string) => string>} By code or status; name is what the message quotes. */
const sentences = {
  name_taken: name => `Something named ${name || 'like that'} is there already.`,
  other_kind: name => `A file and a folder cannot both be named ${name || 'the same'}.`,
  not_empty: () => 'The folder is not empty.',
  changed_since: name => `${name || 'It'} has changed since then, so nothing was undone.`,
  nothing_to_undo: () => 'Nothing of that change is left to undo in this folder.',
  stale_revision: () => 'Somebody changed it meanwhile. Look at it again.',
  stale_digest: () => 'Somebody changed it meanwhile. Look at it again.',
  forgotten: () => 'That part of the history is no longer kept.',
  unauthenticated: () => 'You are not logged in.',
  forbidden: () => 'You may not change anything here.',
  read_only: () => 'This database is read-only.',
  bounded: () => 'That is outside of what you may see.',
  too_large: () => 'It is larger than this server accepts.',
  no_space: () => 'The server has no space left.',
  not_local: () => 'The content is in a bucket that cannot be reached now.',
  writes_held: () => 'The database takes no changes just now. Try again in a moment.',
  no_holder: () => 'The database takes no changes just now. Try again in a moment.',
  busy: () => 'The server is busy. Try again in a moment.',
  out_of_memory: () => 'The server is busy. Try again in a moment.',
  not_found: name => `${name || 'It'} is not there. It may have been moved or deleted.`,
  evaluation_failed: () => 'The stored data is damaged. The server’s log has more.',
  io: () => 'The server could not read or write. Its log has the cause.',
};

/** Reports whether an error says that no server answered, or only a proxy. @param {unknown} error */
export const isUnreachable = error =>
  (error instanceof Problem ? error.http === 0 || !error.status && error.http >= 502 : error instanceof Error && error.name === 'TimeoutError');

/** Reports whether an error ends with an outage or a new login. @param {unknown} error */
export const isInterruption = error => isUnreachable(error) || error instanceof Problem && error.http === 401;

/** Gives a message its capital and period. @param {string} text */
export const sentence = text => `${text.charAt(0).toUpperCase()}${text.slice(1)}${text.endsWith('.') ? '' : '.'}`;

/** Returns what to tell of an error. A plain Error is the page's own, and is a sentence already. @param {unknown} error */
export function explain(error) {
  if (isUnreachable(error)) return 'The server cannot be reached.';
  if (!(error instanceof Problem)) {
    if (error instanceof Error && error.name === 'Error') return error.message;
    console.error(error);
    return 'Something went wrong on this page. Reload it and try again.';
  }
  if (error.message.endsWith('may not read that attribute')) return 'You may not read that attribute.';
  const quoted = error.message.match(/"((?:[^"\\]|\\.)*)"/)?.[1].replace(/\\(["\\])/g, '$1').split('/').at(-1);
  const known = sentences[error.http === 413 ? 'too_large' : error.code] ?? sentences[error.status];
  if (known) return known(quoted ? `“${quoted}”` : '');
  return sentence(error.message.replace(/^([\w.]+: )?[a-z_]+( \(\w+\))?: /, ''));
}
