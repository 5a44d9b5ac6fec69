// Uploads that go on after a break or a reload, by the tus protocol 1.0.
import { canceled, client, send } from './api.js';

const pieceSize = 32 << 20;
const version = { 'Tus-Resumable': '1.0.0' };

// smallest is the size from which an upload is worth more than one request.
export const smallest = 8 << 20;

const address = id => `v1/uploads/${id}`;

// unfinished lists this user's unfinished uploads that no tab of this browser is sending now.
export async function unfinished() {
  const list = await client.uploads();
  const held = new Set(((await navigator.locks?.query())?.held ?? []).map(lock => lock.name));
  return list.filter(one => !held.has(address(one.id)));
}

// same reports whether a file is the one that an unfinished upload began with.
export const same = (one, path, file) => one.path === path && one.size === file.size && one.metadata?.modified === String(file.lastModified);

export const discard = id => client.cancelUpload(id);

// put uploads a file, or what is missing of it when an upload of it is there, and
// tells how far it has come. What it promises is the file's ETag and whether it existed, if those are known.
export function put({ to: { path, seen }, file, id }, tell) {
  let stopped = false, arrived = 0, etag, existed, stop = () => {};
  const upload = {
    get id() { return id; },
    get arrived() { return arrived; },
    async cancel() {
      stopped = true;
      stop();
      if (id) await discard(id).catch(() => {});
    },
  };
  const piece = async () => {
    const answer = await client.request(address(id), { method: 'HEAD', headers: version });
    for (let offset = Number(answer.headers.get('Upload-Offset')); offset < file.size && !stopped;) {
      arrived = offset;
      const body = file.slice(offset, offset + pieceSize), from = offset;
      const sending = send('PATCH', address(id), { ...version, 'Upload-Offset': String(offset), 'Content-Type': 'application/offset+octet-stream' }, body, sent => tell((from + sent) / file.size));
      stop = sending.cancel;
      const answer = await sending.done;
      [offset, etag] = [Number(answer.getResponseHeader('Upload-Offset')), answer.getResponseHeader('ETag')];
      existed = { true: false, false: true }[answer.getResponseHeader('Stardust-Created')];
    }
    if (stopped) throw canceled();
  };
  const run = async () => {
    for (let known = Boolean(id); ;) {
      try {
        if (!id) id = await client.beginUpload(path, file.size, { modified: new Date(file.lastModified), metadata: { modified: String(file.lastModified), 'stardust-seen': String(seen) } });
        if (stopped) throw canceled();
        return await (navigator.locks?.request(address(id), piece) ?? piece());
      } catch (error) {
        if (stopped) throw canceled();
        if (error.http === 404 && known) { id = undefined; known = false; continue; } // it has expired: begin again
        throw error;
      }
    }
  };
  upload.done = run().then(() => ({ etag, existed }));
  return upload;
}
