// Uploads that go on after a break, by the tus protocol 1.0: a broken connection is
// tried again by itself, and after a reload the same file continues where it was.
import { canceled, client, send } from './api.js';

const pieceSize = 32 << 20;
const waits = [500, 1000, 2000, 4000, 8000, 15000, 30000]; // in milliseconds, between tries
const version = { 'Tus-Resumable': '1.0.0' };

// smallest is the size from which an upload is worth more than one request.
export const smallest = 8 << 20;

const address = id => `v1/uploads/${id}`;

// unfinished lists this user's unfinished uploads that no page is sending now.
export async function unfinished() {
  const list = await client.uploads();
  const held = new Set(((await navigator.locks?.query())?.held ?? []).map(lock => lock.name));
  return list.filter(one => !held.has(address(one.id)));
}

// same reports whether a file is the one that an unfinished upload began with.
export const same = (one, path, file) => one.path === path && one.size === file.size && one.metadata?.modified === String(file.lastModified);

export const discard = id => client.cancelUpload(id);

// put uploads a file, or what is missing of it when an upload of it is there, and
// tells how far it has come. What it promises is whether there was one already.
export function put(path, file, tell, id) {
  let stopped = false, arrived = 0, stop = () => {};
  const upload = {
    get id() { return id; },
    async cancel() {
      stopped = true;
      stop();
      if (id) await discard(id).catch(() => {});
    },
  };
  const pause = wait => new Promise(resolve => {
    const timer = setTimeout(resolve, wait);
    stop = () => { clearTimeout(timer); resolve(); };
    addEventListener('online', resolve, { once: true });
  });
  const piece = async () => {
    const answer = await client.request(address(id), { method: 'HEAD', headers: version });
    for (let offset = Number(answer.headers.get('Upload-Offset')); offset < file.size && !stopped;) {
      arrived = offset;
      const body = file.slice(offset, offset + pieceSize), from = offset;
      const sending = send('PATCH', address(id), { ...version, 'Upload-Offset': String(offset), 'Content-Type': 'application/offset+octet-stream' }, body, sent => tell((from + sent) / file.size));
      stop = sending.cancel;
      offset = Number((await sending.done).getResponseHeader('Upload-Offset'));
    }
  };
  const run = async () => {
    for (let failed = 0, known = Boolean(id), before = 0; ;) {
      try {
        if (!id) id = await client.beginUpload(path, file.size, { modified: new Date(file.lastModified), metadata: { modified: String(file.lastModified) } });
        if (stopped) throw canceled();
        const held = () => piece();
        return await (navigator.locks ? navigator.locks.request(address(id), held) : held());
      } catch (error) {
        if (stopped) throw canceled();
        if (error.http === 404 && known) { id = undefined; known = false; continue; } // it has expired: begin again
        const passes = !error.http || error.http === 409 || error.http === 423 || error.http === 429 || error.http >= 500;
        if (!passes || failed === waits.length) throw error;
        if (arrived > before) failed = 0; // it comes forward between the breaks
        before = arrived;
        await pause(waits[failed++]);
      }
    }
  };
  upload.done = run().then(async () => {
    const [before, now] = (await client.history(path).catch(() => [])).slice(-2); // it is stored, whatever that answers
    return Boolean(now) && before.until === now.since;
  });
  return upload;
}
