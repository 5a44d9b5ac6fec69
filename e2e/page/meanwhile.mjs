// Things change between a choice and its effect: node meanwhile.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { mkdtempSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { check, eventually, withPage } from './browser.mjs';

const directory = mkdtempSync(`${tmpdir()}/stardust-meanwhile-`);

await withPage(async ({ address, page, button, said, put, text }) => {
  const runs = page.locator('#runs button'), last = page.locator('.upload').first();
  const idle = () => page.locator('.summary').getByText('uploaded').waitFor();
  const choose = (name, content) => page.locator('#file').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(content) });
  let hold = null;
  await page.route('**/v1/files/**', route => (hold && route.request().method() === 'PUT' ? hold(route) : route.continue()));
  /** Returns the route of the first write that an action causes. */
  const held = async action => {
    const [route] = await Promise.all([new Promise(resolve => { hold = resolve; }), action()]);
    hold = null;
    return route;
  };

  await put('d/theirs', 'old');
  await put('d/mistake', 'x');
  await page.goto(`${address}#/d`);
  await button('History').click();
  await runs.first().click();
  const known = await runs.count();
  await put('d/theirs', 'new');
  await runs.nth(known).waitFor();
  await button('Undo this').click();
  await said('Undone');
  check('the clicked row is undone', await text('d/mistake') === 404 && await text('d/theirs') === 'new');

  let route = await held(() => choose('report', 'draft'));
  await choose('report', 'final');
  await choose('other', 'x');
  await page.getByText('✓ d/other').waitFor();
  await route.continue();
  await idle();
  check('uploads to one path go in order', await text('d/report') === 'final');

  for (const [name, stored, told] of [['report', 'edited', 'changed it meanwhile'], ['new', 'edited', 'there already'], ['same', 'mine', '✓']]) {
    route = await held(() => choose(name, 'mine'));
    await put(`d/${name}`, stored);
    await route.abort();
    await idle();
    check(`a retry keeps what is stored in ${name}`, await text(`d/${name}`) === stored && (await last.innerText()).includes(told));
  }

  await held(() => choose('unanswered', 'mine'));
  await button('Cancel all').click();
  await last.getByText('Canceled. It may have been stored').waitFor();

  const saved = `${directory}/saved`;
  writeFileSync(saved, 'first');
  route = await held(() => page.locator('#file').setInputFiles(saved));
  writeFileSync(saved, 'second');
  utimesSync(saved, 1e9, 1e9);
  await route.abort();
  await last.getByText('after you chose it').waitFor();
  const [chooser] = await Promise.all([page.waitForEvent('filechooser'), button('Upload d/saved again').click()]);
  await chooser.setFiles(saved);
  await eventually('a changed file is chosen again', async () => await text('d/saved') === 'second');
});
rmSync(directory, { recursive: true });
