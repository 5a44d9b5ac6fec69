// The TypeScript client, and what only a page needs besides: sessions, links, progress.
import { decode } from './decode.js';
import { Problem, Stardust, address } from './vendor/stardust.js';

export { Problem, address };

/** @typedef {import('../../../../client/typescript/src/index.js').Commit} Commit */
/** @typedef {import('../../../../client/typescript/src/index.js').Share} Share */

/** @type {import('../../../../client/typescript/src/index.js').Stardust} */
export const client = new Stardust(new URL('.', location.href).href, {
  async fetch(url, options) {
    const answer = await fetch(url, options);
    if (answer.status === 401 && !url.endsWith('v1/session')) document.dispatchEvent(new CustomEvent('unauthenticated', { detail: answer.headers.get('WWW-Authenticate') }));
    return answer;
  },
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

// text returns the beginning of a file as text, and null if it is none.
export async function text(path, at, most) {
  const bytes = await beginning(path, at, most);
  return decode(bytes, bytes.length === most)?.text ?? null;
}

/** @returns {Promise<Share & {path: string}>} */
export const share = async (path, at, seconds) => (await post('v1/shares', { path, at, seconds })).json();
/** @returns {Promise<Share[]>} */
export const shares = async () => (await client.request('v1/shares')).json();
export const revoke = id => client.request(`v1/shares/${encodeURIComponent(id)}`, { method: 'DELETE' });
export const logIn = (user, password) => post('v1/session', { user, password });
export const logOut = () => client.request('v1/session', { method: 'DELETE' });

// makeFolder returns whether the folder is new.
export const makeFolder = async path => (await client.request(address('directories', path), { method: 'PUT' })).status === 201;

export const canceled = () => new Error('Canceled.');

// send makes a request with a large body and tells how much of it has gone; fetch
// cannot.
export function send(method, url, headers, body, tell) {
  const request = new XMLHttpRequest();
  const done = new Promise((resolve, reject) => {
    request.upload.onprogress = event => tell(event.loaded);
    request.onload = () => {
      if (request.status < 300) return resolve(request);
      let problem = null;
      try { problem = JSON.parse(request.responseText); } catch { /* no document */ }
      if (request.status === 401) document.dispatchEvent(new Event('unauthenticated'));
      reject(new Problem(request.status, problem));
    };
    request.onerror = () => reject(new Error('The connection broke.'));
    request.onabort = () => reject(canceled());
  });
  request.open(method, url);
  for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
  request.send(body);
  return { done, cancel: () => request.abort() };
}
