// Which failed uploads are tried again, and when.
import { access, probeTime } from './api.js';
import { isUnreachable } from './errors.js';
import { Problem, Stardust } from './vendor/stardust.js';

// The page's own client would lock the page again if a refusal arrived just after a login.
const probe = new Stardust(new URL('.', location.href).href);

/** Reports whether another try may end otherwise. @param {unknown} error */
export function mayPass(error) {
  if (!(error instanceof Problem)) return true;
  if (error.http === 409) return !['name_taken', 'other_kind'].includes(error.code);
  return [0, 401, 408, 423, 429, 500, 502, 503, 504].includes(error.http);
}

/** Returns what all uploads have to wait for; empty if nothing. @param {AbortSignal} signal */
export async function obstacle(signal) {
  try {
    await probe.request('v1/info', { headers: access, signal: AbortSignal.any([signal, AbortSignal.timeout(probeTime)]) });
    return '';
  } catch (error) {
    return error instanceof Problem && error.http === 401 ? 'you log in' : 'the server is back';
  }
}

/** Reports whether the server itself has asked to come back later. @param {unknown} error */
export const isBusy = error => error instanceof Problem && [429, 503].includes(error.http) && !isUnreachable(error);

/** Waits for some milliseconds, or until the network is back. @param {number} time @param {AbortSignal} signal */
export async function pause(time, signal) {
  signal.throwIfAborted();
  const over = new AbortController();
  await new Promise(resolve => {
    setTimeout(resolve, time);
    signal.addEventListener('abort', resolve, { signal: over.signal });
    addEventListener('online', resolve, { signal: over.signal });
  });
  over.abort();
  signal.throwIfAborted();
}
