// A button acts on what the screen showed: node seen.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, inChromium, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, post, send, text, shootAll }) => {
  const dialog = page.locator('#dialog'), list = page.locator('#list');
  const attributesOf = async path => (await send('GET', `v1/attributes/${path}`)).json();

  // A version.
  await put('v/offer', 'draft');
  await post('patch', { paths: ['v/offer'], patch: { approved: true } });
  await page.goto(`${address}#/v/offer`);
  await page.locator('.versions li').nth(1).waitFor();
  await post('move', { from: 'v/offer', to: 'v/final' });
  await button('Restore', '.versions').click();
  await dialog.getByText(/It is \/v\/final now.*approved: true → none/).waitFor();
  await shootAll('restore');
  await button('Restore', '#dialog').click();
  await said('Restored final');
  check('a version comes back exactly, into the renamed file', !(await attributesOf('v/final')).approved && await text('v/offer') === 404);

  // An entry of the history.
  for (const name of 'abcde') await put(`d/${name}`, name);
  await send('DELETE', 'v1/files/d/a');
  await page.goto(`${address}#/d`);
  await row('b').waitFor();
  await button('History').click();
  await page.locator('#commit').getByText('removed /a').waitFor();
  await put('d/b', 'theirs');
  await page.locator('#runs').getByText('1 changed: b').waitFor();
  await shootAll('history');
  await button('Undo this').click();
  await said('Undone');
  check("Undo this keeps its entry beside another's commit", await text('d/a') === 'a' && await text('d/b') === 'theirs');
  await button('History').click();

  // A row.
  await row('a').waitFor();
  for (const key of ['Home', 'Shift+ArrowDown', 'Shift+ArrowDown', 'Shift+ArrowUp']) await list.press(key);
  check('Shift+Up shrinks a selection', await page.locator('#how-many').textContent() === '2 selected');
  await list.press('Delete');
  await dialog.waitFor();
  await post('move', { from: 'd/a', to: 'd/f' });
  await post('move', { from: 'd/e', to: 'd/a' });
  await button('Delete', '#dialog').click();
  await dialog.getByText('Meanwhile, “a” was renamed to “f”.').waitFor();
  await button('Cancel').click();
  check('a file that took the name is not deleted', await text('d/a') === 'e');
  await row('e').waitFor({ state: 'detached' });
  for (const key of ['Escape', 'Home', 'F2']) await list.press(key);
  const name = page.getByRole('textbox', { name: 'Rename' });
  await name.fill('b');
  await name.press('Enter');
  await dialog.getByText('Something named “b” is there already.').waitFor();
  check('a taken name keeps the dialog open', await name.inputValue() === 'b');
  await name.fill('z');
  await name.press('Enter');
  await eventually('the cursor follows a rename', async () => String(await page.locator('.row.active a').allTextContents()) === 'z');

  const moveToNew = async file => {
    await row(file).getByRole('checkbox').check();
    await button('Move', '#chosen').click();
    await button('New folder', '#dialog').click();
    await page.getByLabel('Name of the new folder').fill('filed');
    await button('Move here').click();
  };
  await page.evaluate(() => { // the next move is sent twice, as a browser does if the answer is lost
    const { fetch } = window;
    window.fetch = async (url, options) => {
      if (url.endsWith('/v1/move-into')) {
        window.fetch = fetch;
        await fetch(url, options);
      }
      return fetch(url, options);
    };
  });
  await moveToNew('z');
  await said('Moved z');
  check('a new folder needs no Enter, and a move may arrive twice', await text('d/filed/z') === 'e');
  await put('d/filed/c', 'other');
  await moveToNew('c');
  await dialog.getByText('Something named “c” is there already.').waitFor();
  await button('Cancel').click();

  // The folder of an upload.
  let release;
  const renamed = new Promise(resolve => { release = resolve; });
  await page.route(/v1\/(files|uploads)\/./, async route => {
    if (route.request().method() !== 'HEAD') await renamed;
    await route.continue();
  });
  const files = [9 << 20, 1, 2, 3].map(size => ({ name: `up${size}`, mimeType: 'text/plain', buffer: Buffer.alloc(size) }));
  await Promise.all([page.waitForRequest(request => request.method() === 'PATCH'), page.locator('#file').setInputFiles(files)]);
  await post('move', { from: 'd', to: 'renamed' });
  release();
  await page.getByText('4 files uploaded').waitFor();
  const { found } = await (await send('GET', 'v1/search/renamed?name=up')).json();
  check('uploads follow a folder that is renamed', found.length === 4 && await text('d') === 404);
  await row('up1').waitFor();
  await page.locator('#file').setInputFiles(files.slice(0, 2));
  await page.getByText('2 files uploaded').waitFor();
  check('the same content replaces nothing', await page.getByText('It had this content already').count() === 2);

  if (!inChromium(page)) return; // Firefox keeps no % in the name of a download
  await put(`renamed/${encodeURIComponent('Annual%20Report.txt')}`, 'x');
  await button('Details of Annual%20Report.txt').click();
  const [download] = await Promise.all([page.waitForEvent('download'), button('Download', '#panel').click()]);
  check('a download keeps its name', download.suggestedFilename() === 'Annual%20Report.txt');
});
