// A network that a script controls, in any browser.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { Transform } from 'node:stream';

/** Passes connections on to a server, and can be stopped and started as that could. */
export async function relay(address) {
  let down = false, rate = Infinity;
  const throttle = () => new Transform({
    transform(bytes, _, pass) {
      if (rate === Infinity) pass(null, bytes);
      else setTimeout(pass, 1000 * bytes.length / rate, null, bytes);
    },
  });
  const sockets = new Set(), server = createServer(near => {
    const far = connect(Number(new URL(address).port), '127.0.0.1');
    for (const [one, other] of [[near, far], [far, near]]) {
      sockets.add(one);
      one.on('error', () => {}).on('close', () => other.destroy());
    }
    near.pipe(throttle()).pipe(far).pipe(near);
    if (down) near.destroy();
  }).listen(0, '127.0.0.1').unref();
  await once(server, 'listening');
  return {
    address: `http://127.0.0.1:${server.address().port}/`,
    stop() { down = true; for (const socket of sockets) socket.destroy(); },
    start() { down = false; },
    /** Limits what each connection sends to the server. */
    limit(bytesPerSecond) { rate = bytesPerSecond; },
  };
}
