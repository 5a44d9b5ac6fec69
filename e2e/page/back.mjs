// What the page brings back, takes in and plays, in a real browser against a real
// server: node back.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { check, chooseFolder, eventually, inChromium, launch, rowOf, shooter } from './browser.mjs';

const [address, executablePath, shots] = process.argv.slice(2);
const directory = mkdtempSync(`${tmpdir()}/stardust-back-`);
const browser = await launch(executablePath);
const context = await browser.newContext({ viewport: { width: 1280, height: 800 } });
const page = await context.newPage();
page.setDefaultTimeout(60000);
const row = rowOf(page), shoot = shooter(shots, () => page);
const text = async path => { const answer = await fetch(`${address}v1/files/${path}`); return answer.ok ? answer.text() : answer.status; };
const put = (path, body) => fetch(`${address}v1/files/${path}`, { method: 'PUT', body });
const button = name => page.getByRole('button', { name, exact: true });
const undo = async () => { await page.getByRole('status').getByRole('button', { name: 'Undo' }).click(); await page.getByText('Undone').waitFor(); };

try {
  await page.goto(address);
  await row('docs').waitFor();

  // Just done.
  await page.getByRole('checkbox', { name: 'Select docs' }).check();
  await page.getByRole('checkbox', { name: 'Select notes.md' }).check();
  await page.getByRole('toolbar').getByRole('button', { name: 'Delete' }).click();
  await page.locator('dialog').getByRole('button', { name: 'Delete' }).click();
  await row('docs').waitFor({ state: 'detached' });
  await shoot('undo-light');
  await undo();
  await row('docs').waitFor();
  check('a deletion is undone, with what was in directories', (await text('docs/guide.md')).includes('second') && await text('notes.md') === '# Notes\n');
  await row('readme.txt').getByRole('button').click();
  await button('Rename').click();
  await page.getByRole('textbox', { name: 'Rename' }).fill('renamed.txt');
  await page.locator('dialog').getByRole('button', { name: 'Rename' }).click();
  await row('renamed.txt').waitFor();
  await undo();
  await row('readme.txt').waitFor();
  check('a renaming is undone', await text('readme.txt') === 'Hello.\n');

  // Any commit, by history.
  await put('readme.txt', 'Changed.\n');
  await button('History').click();
  await page.locator('#commit li.changed').waitFor();
  await button('Undo this').click();
  await eventually('a change is undone through history', async () => await text('readme.txt') === 'Hello.\n');
  await put('new/one.txt', 'x');
  await page.locator('#runs').getByText('2 added: new, …').waitFor();
  check("another client's commit shows in the history that is open", true);
  await put('new/one.txt', 'later');
  await page.locator('#runs').getByText('1 changed: one.txt').waitFor();
  await page.locator('#slider').focus();
  await page.keyboard.press('ArrowLeft');
  await page.waitForURL(/at=/);
  await button('Undo this').click();
  await page.getByText('“one.txt” has changed since then').waitFor();
  check('what was changed since then stays', await text('new/one.txt') === 'later');

  // What is gone, from the past.
  await fetch(`${address}v1/files/pictures?recursive=true`, { method: 'DELETE' });
  await page.getByRole('checkbox', { name: 'Select pictures' }).check();
  await shoot('past-selected-light');
  await page.getByRole('toolbar').getByRole('button', { name: 'Restore' }).click();
  await page.locator('dialog').getByRole('button', { name: 'Restore', exact: true }).click();
  await page.getByText('Restored pictures').waitFor();
  check('a directory is restored from the past', (await fetch(`${address}v1/files/pictures/star.png`)).ok);
  await button('Back to now').click();
  await row('pictures').waitFor();
  await button('History').click();

  // Folders.
  mkdirSync(`${directory}/folder/inner/empty`, { recursive: true });
  writeFileSync(`${directory}/folder/a.txt`, 'a');
  writeFileSync(`${directory}/folder/inner/b.txt`, 'b');
  await chooseFolder(page, `${directory}/folder`);
  await row('folder').waitFor();
  await page.getByText('✓ folder/inner/b.txt').waitFor();
  check('a chosen folder is uploaded', await text('folder/a.txt') === 'a' && await text('folder/inner/b.txt') === 'b');
  if (inChromium(page)) { // a script can drop a folder only through the DevTools protocol
    await fetch(`${address}v1/files/folder?recursive=true`, { method: 'DELETE' });
    await row('folder').waitFor({ state: 'detached' });
    const tools = await context.newCDPSession(page);
    for (const type of ['dragEnter', 'dragOver', 'drop']) await tools.send('Input.dispatchDragEvent', { type, x: 600, y: 500, data: { items: [], files: [`${directory}/folder`], dragOperationsMask: 1 } });
    await row('folder').waitFor();
    await eventually('a dropped folder is uploaded', async () => await text('folder/a.txt') === 'a' && await text('folder/inner/b.txt') === 'b');
    await eventually('so are folders without files', async () => (await fetch(`${address}v1/files/folder/inner/empty`)).ok);
  }
  await button('Close the list of uploads').click();

  // A film and a document that are real.
  await page.evaluate(async () => {
    const canvas = document.createElement('canvas'), draw = canvas.getContext('2d');
    const recorder = new MediaRecorder(canvas.captureStream(25), { mimeType: 'video/webm' }), parts = [];
    recorder.ondataavailable = event => parts.push(event.data);
    const done = new Promise(resolve => { recorder.onstop = resolve; });
    recorder.start();
    for (let i = 0; i < 25; i++) { draw.fillStyle = `hsl(${i * 12} 70% 50%)`; draw.fillRect(0, 0, 300, 150); await new Promise(resolve => setTimeout(resolve, 40)); }
    recorder.stop();
    await done;
    await fetch('v1/files/real.webm', { method: 'PUT', body: new Blob(parts) });
  });
  const parts = [];
  page.on('response', answer => { if (/real\.(webm|pdf)/.test(answer.url())) parts.push(answer.status()); });
  await row('real.webm').getByRole('link').click();
  await page.waitForFunction(() => document.querySelector('.preview video')?.videoWidth > 0);
  await page.evaluate(async () => {
    const video = document.querySelector('.preview video');
    video.muted = true;
    await video.play();
    await new Promise(resolve => { video.ontimeupdate = () => { if (video.currentTime > 0.1) resolve(); }; });
  });
  check('a film plays, by ranges', parts.includes(206));
  await shoot('video-light');
  const objects = ['<</Type/Catalog/Pages 2 0 R>>', '<</Type/Pages/Kids[3 0 R]/Count 1>>', '<</Type/Page/Parent 2 0 R/MediaBox[0 0 300 200]/Contents 4 0 R/Resources<</Font<</F<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>>>>>>>', '<</Length 43>>stream\nBT /F 24 Tf 40 100 Td (A real document) Tj ET\nendstream'];
  let document = '%PDF-1.4\n';
  const at = objects.map((object, i) => { const offset = document.length; document += `${i + 1} 0 obj${object}endobj\n`; return offset; });
  const table = document.length;
  await put('real.pdf', `${document}xref\n0 5\n0000000000 65535 f \n${at.map(n => `${String(n).padStart(10, '0')} 00000 n \n`).join('')}trailer<</Size 5/Root 1 0 R>>\nstartxref\n${table}\n%%EOF\n`);
  await row('real.pdf').getByRole('link').click();
  const frame = await (await page.locator('.preview iframe').elementHandle()).contentFrame();
  await frame.waitForURL(/real\.pdf/); // a page that refuses to be framed has another address
  // Headless Chromium starts its viewer and paints nothing, for any server's documents.
  if (!inChromium(page)) await frame.getByText('A real document').waitFor();
  check("a document is given to the browser's viewer", true);

  // Narrow, with long names, in the past, and with nothing.
  const long = `${'a long name of a file that somebody gave '.repeat(4)}.txt`;
  await put(`new/${encodeURIComponent(long)}`, 'x');
  await put(`new/${'without-any-space'.repeat(12)}/x`, 'x');
  await page.setViewportSize({ width: 390, height: 800 });
  await page.goto(`${address}#/new`);
  await row(long).waitFor();
  await button('History').click();
  await page.locator('#commit li').first().waitFor();
  const fits = () => page.evaluate(() => document.documentElement.scrollWidth <= innerWidth);
  check('long names fit on a phone', await fits());
  await shoot('phone-long-light');
  await row(long).getByRole('button').click();
  await page.locator('.preview pre').waitFor();
  check('also in the details', await fits());
  await shoot('phone-long-details-light');
  await page.keyboard.press('Escape');
  await fetch(`${address}v1/directories/empty`, { method: 'PUT' });
  await page.goto(`${address}#/empty`);
  await page.getByText('Nothing here yet').waitFor();
  await shoot('phone-empty-light');
  await page.goto(`${address}#/nowhere`);
  await page.getByText('There is no such file or folder').waitFor();
  check('what is not there is told', true);
} catch (error) {
  console.log(error.stack);
  await shoot('failed-back');
  process.exitCode = 1;
} finally {
  await browser.close();
  rmSync(directory, { recursive: true });
}
