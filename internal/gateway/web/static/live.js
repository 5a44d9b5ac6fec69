// A tab's end of the stream of commits.

/** @type {MessagePort | undefined} */
let port;

/** A hidden tab needs no stream: it catches up when it is seen again. */
const report = () => port?.postMessage(document.visibilityState === 'visible');

/** @returns {Promise<MessagePort>} */
async function connect() {
  if ('SharedWorker' in globalThis) return new SharedWorker(new URL('feed.js', import.meta.url), { type: 'module' }).port;
  const { port1, port2 } = new MessageChannel();
  (await import('./feed.js')).attach(port2);
  return port1;
}

/**
 * Tells of commits, and of each connection and its loss: commits may have been missed around
 * those. Called again, it connects without waiting.
 * @param {(message: import('./feed.js').Message) => void} tell
 */
export async function follow(tell) {
  port ??= await connect();
  port.onmessage = event => tell(event.data);
  report();
}

document.addEventListener('visibilitychange', report);
addEventListener('pageshow', report);
addEventListener('pagehide', () => port?.postMessage(false));
