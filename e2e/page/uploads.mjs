// Uploads that go on after a break, in a real browser against a real server:
//   node uploads.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { createHash, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { check, eventually, launch, rowOf, shooter } from './browser.mjs';
import { relay } from './relay.mjs';

const [address, executablePath, shots] = process.argv.slice(2);
const directory = mkdtempSync(`${tmpdir()}/stardust-uploads-`);
const browser = await launch(executablePath);
const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
const page = await context.newPage();
page.setDefaultTimeout(60000);
const row = rowOf(page), shoot = shooter(shots, () => page);

// The browser counts what the sockets' buffers hold as sent, so a file must be much larger than those.
const content = randomBytes(24 << 20);
// A path is handed to the browser in no time; the bytes themselves would take seconds.
const named = name => { writeFileSync(`${directory}/${name}`, content); return `${directory}/${name}`; };
const file = named('large.bin');
const stored = async path => createHash('sha256').update(Buffer.from(await (await fetch(`${address}v1/files/${path}`)).arrayBuffer())).digest('hex');
const wanted = createHash('sha256').update(content).digest('hex');
const list = async () => (await fetch(`${address}v1/uploads`)).json();
const network = await relay(address), slow = 1 << 20;
const begun = path => page.waitForFunction(path => document.querySelector(`progress[aria-label="Upload of ${path}"]`)?.value > 0.05, path);

try {
  await page.goto(network.address);
  await row('docs').waitFor();
  network.limit(slow);
  await page.locator('#file').setInputFiles(file);
  await begun('large.bin');
  await page.reload();
  network.limit(Infinity);
  await page.getByText(/ of 24\.0 MiB arrived/).waitFor();
  const [left] = await list();
  check(`a reload in the middle keeps what had arrived (${left.offset} bytes)`, left.offset > 0 && left.offset < content.length);
  check('nothing of it is a file yet', (await fetch(`${address}v1/files/large.bin`)).status === 404);
  await shoot('upload-unfinished');

  // Another file of the name is told, and stores nothing.
  writeFileSync(`${directory}/other.bin`, randomBytes(8 << 20));
  let chooser = page.waitForEvent('filechooser');
  await page.getByRole('button', { name: 'Choose the file again to continue large.bin' }).click();
  await (await chooser).setFiles(`${directory}/other.bin`);
  await page.getByText('is another file').waitFor();
  check('another file does not continue it', (await list()).length === 1);

  let sent = 0;
  page.on('request', request => { if (request.method() === 'PATCH') sent = Number(request.headers()['upload-offset']); });
  chooser = page.waitForEvent('filechooser');
  await page.getByRole('button', { name: 'Choose the file again to continue large.bin' }).click();
  await (await chooser).setFiles(file);
  await row('large.bin').waitFor();
  check('the same file goes on where it was', sent >= left.offset && await stored('large.bin') === wanted);
  check('nothing is left unfinished', (await list()).length === 0);

  // A network that is away for a while.
  network.limit(slow);
  await page.locator('#file').setInputFiles(named('away.bin'));
  await begun('away.bin');
  await context.setOffline(true);
  network.stop();
  await page.waitForTimeout(700);
  network.limit(Infinity);
  network.start();
  await context.setOffline(false);
  await row('away.bin').waitFor();
  check('an upload goes on by itself after the network was away', await stored('away.bin') === wanted);

  network.limit(slow);
  await page.locator('#file').setInputFiles(named('canceled.bin'));
  await begun('canceled.bin');
  await page.getByRole('button', { name: 'Cancel canceled.bin' }).click();
  await page.getByText('Canceled. Nothing was stored.').waitFor();
  await eventually('canceling forgets what had arrived', async () => (await list()).length === 0 && (await fetch(`${address}v1/files/canceled.bin`)).status === 404);
  check('it can be sent again', await page.getByRole('button', { name: 'Upload canceled.bin again' }).isVisible());

  // Several at once.
  const several = ['one', 'two', 'three', 'four'].map(named);
  await page.locator('#file').setInputFiles(several);
  await page.getByText(/0 of 4 files · .* of 96\.0 MiB · [\d.]+ .iB\/s · \d+ (s|min) left/).waitFor();
  check('the total and the rate are told', true);
  await shoot('upload-total');
  check('leaving is warned of', await page.evaluate(() => !dispatchEvent(new Event('beforeunload', { cancelable: true }))));
  await page.getByRole('button', { name: 'Cancel all' }).click();
  await page.getByText('0 files uploaded').waitFor();
  await eventually('all are canceled at once', async () => (await list()).length === 0 && (await fetch(`${address}v1/files/four`)).status === 404);

  network.limit(Infinity);
  writeFileSync(`${directory}/small`, 'x');
  for (const name of ['one', 'small']) utimesSync(`${directory}/${name}`, 1e9, 1e9);
  await page.locator('#file').setInputFiles([`${directory}/one`, `${directory}/small`]);
  await page.getByText('2 files uploaded').waitFor();
  for (const name of ['one', 'small']) await row(name).getByText('2001').waitFor();
  check('files keep their modification times', true);
} catch (error) {
  console.log(error.stack);
  await shoot('failed');
  process.exitCode = 1;
} finally {
  await browser.close();
  network.stop();
  rmSync(directory, { recursive: true });
}
