// The TypeScript client, and what only a page needs besides: sessions, links, progress.
import { Problem, Stardust, address } from './vendor/stardust.js';

export { Problem, address };

/** @typedef {import('../../../../client/typescript/src/index.js').Commit} Commit */
/** @typedef {import('../../../../client/typescript/src/index.js').Share} Share */

// Time limits, in milliseconds. An upload's is for a pause, and not for all of it.
export const probeTime = 10_000;
const usualTime = 60_000, bulkTime = 600_000, stallTime = 30_000;
const bulkRoute = /\/v1\/(remove|move|copy|restore|undo|tally|patch|meanwhile)[\w-]*$/;

/** Names the database, the account and the rights that this page is for. The server refuses a request that would have others. */
export const access = { 'Stardust-Access': '' };

const announce = (name, detail) => document.dispatchEvent(new CustomEvent(name, { detail }));

// examine tells the rest of the page what an answer says about the login.
function examine(status, header) {
  const theirs = header('Stardust-Access');
  if (theirs && theirs !== (access['Stardust-Access'] ||= theirs)) announce('stranger');
  else if (status === 401) announce('unauthenticated', header('WWW-Authenticate'));
}

/** @type {import('../../../../client/typescript/src/index.js').Stardust} */
export const client = new Stardust(new URL('.', location.href).href, {
  async fetch(url, options) {
    const limit = AbortSignal.timeout(url.endsWith('/v1/info') ? probeTime : bulkRoute.test(url) ? bulkTime : usualTime);
    const answer = await fetch(url, { ...options, headers: { ...options.headers, ...access }, signal: AbortSignal.any([limit, options.signal ?? limit]) });
    if (!url.endsWith('/v1/session')) examine(answer.status, name => answer.headers.get(name));
    const commit = Number(answer.headers.get('Stardust-Commit'));
    if (commit) announce('committed', commit);
    return answer;
  },
});

/** The time zone of typed times; empty for the server's. */
export let zone = Intl.DateTimeFormat().resolvedOptions().timeZone;

/** Makes a request that reads zone, and repeats it if the server does not know the browser's. @template T @param {() => Promise<T>} request */
export const inZone = request => request().catch(error => {
  if (!zone || !error.message.includes('is not a time zone')) throw error;
  zone = '';
  return request();
});

const post = (url, body) => client.request(url, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });

/** Returns the first bytes of a file. @param {string} path @param {number} at @param {number} most */
export async function beginning(path, at, most) {
  const answer = await client.read(path, { at, length: most }).catch(error => {
    if (error.http === 416) return null; // an empty file has no range
    throw error;
  });
  return new Uint8Array(await answer?.arrayBuffer() ?? 0);
}

/** @returns {Promise<Share[]>} */
export const shares = async () => (await client.request('v1/shares')).json();
export const logIn = (user, password) => post('v1/session', { user, password });
export const logOut = () => client.request('v1/session', { method: 'DELETE' });

export const canceled = () => new Error('Canceled.');

// send makes a request with a large body and tells how much of it has gone; fetch
// cannot.
export function send(method, url, headers, body, tell) {
  const request = new XMLHttpRequest();
  let timer;
  const done = new Promise((resolve, reject) => {
    const watch = () => {
      clearTimeout(timer);
      timer = setTimeout(() => { reject(new Problem(0, null)); request.abort(); }, stallTime);
    };
    watch();
    request.upload.onprogress = event => { watch(); tell(event.loaded); };
    request.onload = () => {
      examine(request.status, name => request.getResponseHeader(name));
      if (request.status < 300) return resolve(request);
      let problem = null;
      try { problem = JSON.parse(request.responseText); } catch { /* no document */ }
      reject(new Problem(request.status, problem));
    };
    request.onerror = () => reject(new Error('The connection broke.'));
    request.onabort = () => reject(canceled());
  }).finally(() => clearTimeout(timer));
  request.open(method, url);
  for (const [name, value] of Object.entries({ ...headers, ...access })) request.setRequestHeader(name, value);
  request.send(body);
  return { done, cancel: () => request.abort() };
}
