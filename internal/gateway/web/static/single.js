// Uploads in one request. A try whose answer is lost may have been stored, and edited since.
// So a later try replaces only the content that the first one found.
import { Problem, address, beginning, client, send } from './api.js';
import { mayPass } from './outage.js';
import { smallest } from './resumable.js';

/**
 * @typedef {object} Upload
 * @property {{path: string, seen: number}} to its path, whose folder is that of the revision seen, unless that is 0
 * @property {File} file
 * @property {string} [found] the ETag before the first try; empty if there was no file
 * @property {boolean} [mayBeStored] a try has been sent
 */

/** @param {string} path @param {AbortSignal} signal */
export async function etagOf(path, signal) {
  try {
    const answer = await client.request(address('files', path), { method: 'HEAD', signal });
    return answer.headers.get('ETag')?.replace('W/', '') ?? ''; // a proxy that compresses makes it weak
  } catch (error) {
    const isOfPath = error instanceof Problem && [409, 500].includes(error.http);
    if (!isOfPath && mayPass(error)) throw error;
    return ''; // the write says what is in the way
  }
}

/** Reports whether the server is known to have the file's content. @param {Upload} upload */
async function isStored({ to: { path }, file }) {
  if (file.size >= smallest) return false; // too large to compare in memory
  const theirs = await beginning(path, 0, file.size + 1), ours = new Uint8Array(await file.arrayBuffer());
  return theirs.length === ours.length && theirs.every((byte, i) => byte === ours[i]);
}

/**
 * Makes one try. It returns whether there was a file already, and the new ETag if that is known.
 * @param {Upload} upload @param {(done: number) => void} tell @param {AbortSignal} signal
 */
export async function put(upload, tell, signal) {
  const { to: { path, seen }, file } = upload;
  const unchanged = upload.found ? { 'If-Match': upload.found } : { 'If-None-Match': '*' };
  const headers = { 'Content-Type': 'application/octet-stream', 'Stardust-Modified': new Date(file.lastModified).toISOString(), 'Stardust-Seen': seen };
  if (upload.mayBeStored) Object.assign(headers, unchanged);
  upload.mayBeStored = true;
  const { done, cancel } = send('PUT', address('files', path), headers, file, (/** @type {number} */ sent) => tell(sent / Math.max(1, file.size)));
  signal.addEventListener('abort', cancel);
  try {
    const answer = await done;
    return { existed: answer.status === 200, etag: answer.getResponseHeader('ETag') };
  } catch (error) {
    const hasChanged = error instanceof Problem && error.http === 412;
    if (hasChanged && await isStored(upload)) return {};
    throw error;
  }
}
