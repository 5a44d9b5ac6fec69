// The stream of commits, for all tabs at once. A browser opens six connections to a server, so
// a stream for each tab would leave none for anything else. This runs as a shared worker, and
// in the tab where there are none.
import { Stardust } from './vendor/stardust.js';

/** @typedef {'connected' | 'lost' | 'history' | import('./api.js').Commit} Message */

const silence = 40_000; // in milliseconds; the server sends something every 15 s
const longestPause = 4000;

/** @type {Set<MessagePort>} Those of the tabs that are visible. */
const ports = new Set();
let stop = new AbortController(), connected = false;

/** @param {Message} message */
function tell(message) {
  if (typeof message === 'string') connected = message !== 'lost';
  for (const port of ports) port.postMessage(message);
}

/** Relays one connection's commits until it ends or falls silent. @param {AbortSignal} stopped */
async function relay(stopped) {
  const silent = new AbortController(), watch = () => setTimeout(() => silent.abort(), silence);
  let timer = watch();
  /** @type {typeof fetch} */
  const watched = async (url, options) => {
    const answer = await fetch(url, options);
    if (!answer.ok || !answer.body) return answer;
    tell('connected');
    let rest = '';
    return new Response(answer.body.pipeThrough(new TransformStream({
      transform(bytes, out) {
        clearTimeout(timer);
        timer = watch();
        const lines = (rest + new TextDecoder().decode(bytes)).split('\n');
        rest = lines.pop() ?? '';
        if (lines.includes(': history changed')) tell('history'); // by a tag or a forget
        out.enqueue(bytes);
      },
    })));
  };
  try {
    const client = new Stardust(new URL('..', import.meta.url).href, { fetch: watched });
    for await (const commit of client.changes('', { signal: AbortSignal.any([stopped, silent.signal]) })) tell(commit);
  } catch { /* the tabs find out why */ }
  clearTimeout(timer);
}

/** Follows the server while any tab is visible. */
async function restart() {
  stop.abort();
  connected = false;
  const { signal } = stop = new AbortController();
  for (let pause = 250; ports.size && !signal.aborted; pause = Math.min(2 * pause, longestPause)) {
    await relay(signal);
    if (signal.aborted) return;
    if (connected) pause = 250;
    tell('lost');
    await new Promise(resolve => setTimeout(resolve, pause));
  }
}

/** Serves a tab, which sends whether it is visible. @param {MessagePort} port */
export function attach(port) {
  port.onmessage = ({ data: visible }) => {
    if (visible) ports.add(port);
    else ports.delete(port);
    if (visible && connected) port.postMessage('connected');
    else if (visible || !ports.size) restart();
  };
}

addEventListener('connect', event => attach(/** @type {MessageEvent} */ (event).ports[0]));
