// The TypeScript client, and what only a page needs besides: sessions, links, progress.
import { Problem, Stardust, address } from './vendor/stardust.js';

export { Problem, address };

export const client = new Stardust(new URL('.', location.href).href, {
  async fetch(url, options) {
    const answer = await fetch(url, options);
    if (answer.status === 401) document.dispatchEvent(new Event('unauthenticated'));
    return answer;
  },
});

const post = (url, body) => client.request(url, { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify(body) });

// file returns the record of a path that is a file, and null of a directory.
export async function file(path, at) {
  const { headers } = await client.request(address('files', path, { at }), { method: 'HEAD' });
  if (!headers.has('ETag')) return null;
  const disposition = headers.get('Content-Disposition') ?? '', plain = disposition.match(/filename="?([^";]*)/)?.[1], extended = disposition.match(/filename\*=utf-8''([^;]*)/i)?.[1];
  return { kind: 'file', entity: 0, name: extended ? decodeURIComponent(extended) : plain ?? '', size: Number(headers.get('Content-Length')),
    revision: Number(headers.get('Stardust-Revision')), digest: { '#sha256': headers.get('ETag').replaceAll('"', '') } };
}

export const text = async (path, at, most) => {
  const answer = await client.read(path, { at, length: most }).catch(error => {
    if (error.http === 416) return null; // an empty file has no range
    throw error;
  });
  return answer ? answer.text() : '';
};
export const share = async (path, at) => (await post('v1/shares', { path, at })).json();
export const revoke = id => client.request(`v1/shares/${encodeURIComponent(id)}`, { method: 'DELETE' });
export const logIn = (user, password) => post('v1/session', { user, password });
export const logOut = () => client.request('v1/session', { method: 'DELETE' });

// follow tells of commits until it is closed. EventSource connects again by itself
// and misses none.
export function follow(tell) {
  const events = new EventSource('v1/changes/');
  events.addEventListener('commit', event => tell(JSON.parse(event.data)));
  return events;
}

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
    request.onerror = () => reject(new Problem(0, { message: 'the connection broke: nothing was stored' }));
    request.onabort = () => reject(new Problem(0, { message: 'canceled: nothing was stored' }));
  });
  request.open(method, url);
  for (const [name, value] of Object.entries(headers)) request.setRequestHeader(name, value);
  request.send(body);
  return { done, cancel: () => request.abort() };
}

// put writes a file in one request. What it promises is whether there was one already.
export function put(path, file, tell) {
  const { done, cancel } = send('PUT', address('files', path), { 'Content-Type': 'application/octet-stream' }, file, sent => tell(sent / Math.max(1, file.size)));
  return { done: done.then(answer => answer.status === 200), cancel };
}
