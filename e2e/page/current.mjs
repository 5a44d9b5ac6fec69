// What the page shows is current, and it names what is lost: node current.mjs ADDRESS CHROMIUM [SCREENSHOTS]
// The server has a token, and the databases "work" and "private". The file "control" has an address, whose /swap puts
// another database in the place of "work".
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { check, chooseFolder, clickTwice, eventually, withPage } from './browser.mjs';

const token = 'the-token-of-this-test', directory = mkdtempSync(`${tmpdir()}/stardust-current-`);

await withPage(async ({ address, context, page, row, button, send, shootAll }) => {
  const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' }, dialog = page.locator('#dialog');
  const put = (path, body) => send('PUT', `v1/files/${path}`, body, headers), post = (route, body) => send('POST', `v1/${route}`, JSON.stringify(body), headers);
  const text = async path => { const answer = await fetch(`${address}v1/files/${path}`, { headers }); return answer.ok ? answer.text() : answer.status; };
  const upload = (name, size = 1) => page.locator('#file').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.alloc(size, 'm') });
  const visit = path => page.goto(`${address}#/${path}`);
  let hold = null;
  await page.route(/v1\/(files|uploads)\/./, route => (hold && ['PUT', 'PATCH'].includes(route.request().method()) ? hold(route) : route.continue()));
  /** Returns the route of the first write that an action causes. */
  const held = async action => {
    const [route] = await Promise.all([new Promise(resolve => { hold = resolve; }), action()]);
    hold = null;
    return route;
  };

  // Which database.
  await page.goto(`${address}?token=${token}`);
  await row('docs').waitFor();
  check('the page names its database', await page.locator('#database').textContent() === 'work' && await page.title() === 'Home – work – Stardust');
  await shootAll('database');
  await page.locator('#database').click();
  await page.getByRole('link', { name: 'private' }).waitFor();

  // Pictures.
  const picture = width => { // a bitmap of one row
    const bytes = Buffer.alloc(54 + 4 * width);
    bytes.write('BM');
    for (const [offset, value] of [[2, bytes.length], [10, 54], [14, 40], [18, width], [22, 1], [26, 1 | 32 << 16]]) bytes.writeUInt32LE(value, offset);
    return bytes;
  };
  const shows = (selector, width) => eventually(`${selector} has the width ${width}`, () => page.evaluate(([selector, width]) => (document.querySelector(selector)?.naturalWidth ?? 0) === width, [selector, width]));
  await put('album/a.bmp', picture(10));
  await put('album/logo.svg', '<svg xmlns="http://www.w3.org/2000/svg" width="7" height="7"/>');
  await put('album/page.md', '![photo](a.bmp) ![logo](logo.svg)');
  await visit('album/page.md');
  await shows('img[alt=photo]', 10);
  await shows('img[alt=logo]', 7);
  await put('album/a.bmp', picture(20));
  await shows('img[alt=photo]', 20);
  await clickTwice(row('a.bmp').getByRole('link'));
  await shows('#wide img', 20);
  await put('album/a.bmp', picture(30));
  await shows('#wide img', 30);
  await post('remove', { paths: ['album/a.bmp'] });
  await page.locator('#wide').getByText('is not there').waitFor();

  // Tables.
  const cells = async () => (await page.locator('.table :is(th, td)').allTextContents()).join('|');
  for (const [name, content, separator, wanted] of [['weights', 'kg\n72,5\n80\n', 'None', 'kg|72,5|80'], ['titled', 'Report, May\na;b\n1,5;2\n', 'Semicolon', 'Report, May||a|b|1,5|2']]) {
    await put(`tables/${name}.csv`, content);
    await visit(`tables/${name}.csv`);
    await eventually(`${name}.csv has the right cells`, async () => await cells() === wanted);
    check('and says its separator', await page.getByLabel('Separator').locator(':checked').textContent() === separator);
  }
  await shootAll('separator');
  await page.getByLabel('Separator').selectOption('Comma');
  check('another separator can be chosen', await cells() === 'Report|May|a;b||1|5;2');

  // A PDF in a browser without a viewer.
  await page.evaluate(() => Object.defineProperty(navigator, 'pdfViewerEnabled', { value: false }));
  await visit('report.pdf');
  await page.locator('#panel').getByText('This browser cannot show a PDF.').waitFor();

  // Uploads beside other people.
  await visit('tables');
  await row('weights.csv').waitFor();
  const last = page.locator('.upload').first();
  for (const [name, size] of [['small', 1], ['large', 9 << 20]]) {
    const route = await held(() => upload(name, size));
    await put(`tables/${name}`, 'theirs');
    await route.continue();
    await last.filter({ hasText: `✓ tables/${name}` }).getByText('It replaced a file').waitFor();
  }
  mkdirSync(`${directory}/new/inner`, { recursive: true });
  for (const name of ['1', '2', '3', '4', 'inner/5']) writeFileSync(`${directory}/new/${name}`, name);
  const routes = [];
  hold = route => routes.push(route);
  await chooseFolder(page, `${directory}/new`);
  await eventually('three files are under way', () => routes.length === 3);
  await post('move', { from: 'tables/new', to: 'tables/renamed' });
  hold = null;
  for (const route of routes) await route.continue();
  await page.getByText('5 files uploaded').waitFor();
  check('files follow a folder that their upload has made', await text('tables/renamed/inner/5') === 'inner/5' && await text('tables/new') === 404);

  // The server's answer on a full disk.
  hold = route => route.fulfill({ status: 507, json: { status: 'io', code: 'no_space', message: 'no space left' } });
  await page.locator('#file').setInputFiles(['x', 'y', 'z'].map(name => ({ name, mimeType: 'text/plain', buffer: Buffer.from(name) })));
  await button('All again').waitFor();
  check('a full disk is told', await page.getByText('The server has no space left.').count() === 3);
  hold = null;
  await button('Upload tables/x again').click();
  await page.getByText(/1 file uploaded.*2 not/).waitFor();
  await button('All again').click();
  await page.getByText('2 files uploaded').waitFor();

  // Work that would be lost.
  const route = await held(() => upload('waiting'));
  await button('Log out').click();
  await dialog.getByText('1 file will not be uploaded: “waiting”.').waitFor();
  await button('Cancel', '#dialog').click();
  await fetch(`${await text('control')}/swap`);
  await route.abort();
  await page.getByLabel('Token').waitFor();
  check("the title keeps no folder's name", await page.title() === 'Stardust');
  await (await context.newPage()).goto(`${address}?token=${token}`);
  await page.bringToFront();
  await dialog.getByText('tables/waiting').waitFor();
  await shootAll('lost');
  check('nothing is written into another database', await text('tables') === 404);
  await button('Close', '#dialog').click();
  await button('Log out').click();
  await page.getByLabel('Token').fill(`${token} `);
  await button('Log in').click();
  await page.getByText('Nothing here yet').waitFor();
});
rmSync(directory, { recursive: true });
