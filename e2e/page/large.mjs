// Sorting and selecting in the folder "large", of the files IMG_0.jpg to IMG_99999.jpg, of which
// the odd ones are larger: node large.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { readFileSync } from 'node:fs';
import { check, eventually, withPage } from './browser.mjs';
import { unzip } from './content.mjs';

await withPage(async ({ address, page, row, button, said, put, send, shoot }) => {
  const begins = (what, ...names) => eventually(what, async () => (await page.locator('.row a').allTextContents()).slice(0, names.length).join() === names.join());
  const count = async path => (await (await send('GET', `v1/listing/${path}?limit=1`)).json()).count;
  const grid = page.getByRole('grid');

  for (const name of ['IMG_10', 'IMG_2', 'Zebra', 'apple', 'Éclair']) await put(`few/${name}`, name);
  await page.goto(`${address}#/few`);
  await begins('names are in their natural order', 'apple', 'Éclair', 'IMG_2', 'IMG_10', 'Zebra');

  await put('large/IMG_7.jpg', 'the largest and the oldest', { 'Stardust-Modified': '2001-01-01T00:00:00Z' });
  await page.goto(`${address}#/large`);
  await page.getByText('100,000 files').waitFor();
  await begins('so are 100,000', 'IMG_0.jpg', 'IMG_1.jpg', 'IMG_2.jpg');
  await button('Sort by size').click();
  await begins('the largest come first', 'IMG_7.jpg', 'IMG_99999.jpg', 'IMG_99997.jpg');
  await button('Sort by date modified').click();
  await begins('the newest come first', 'IMG_99999.jpg', 'IMG_99998.jpg');
  await grid.press('End');
  await row('IMG_7.jpg').waitFor();
  await button('Sort by name').click();
  await begins('a new order begins at the top', 'IMG_0.jpg');

  await page.keyboard.press('Control+a');
  await page.getByText('100,000 selected').waitFor();
  await shoot('all-selected');
  await grid.press('Escape');
  await page.getByRole('checkbox', { name: 'Select IMG_2.jpg' }).click();
  await grid.evaluate(grid => { grid.scrollTop = grid.scrollHeight * 4500 / 100000; });
  await page.getByRole('checkbox', { name: 'Select IMG_4501.jpg' }).click({ modifiers: ['Shift'] });
  await page.getByText('4,500 selected').waitFor();
  const [zip] = await Promise.all([page.waitForEvent('download'), button('Download', '#chosen').click()]);
  const names = Object.keys(unzip(readFileSync(await zip.path())));
  check('a range has the rows that were never shown, and is downloaded whole', names.length === 4500 && names.includes('IMG_2250.jpg'));
  await button('Delete', '#chosen').click();
  await button('Delete', '#dialog').click();
  await said('Deleted 4,500 items');
  await button('Undo', '#status').click();
  await said('Undone');
  const { deleted } = await (await send('GET', 'v1/deleted/large')).json();
  check('more than one request takes is deleted and comes back', await count('large') === 100000 && deleted.length === 0 &&
    (await (await send('GET', 'v1/history/large/IMG_4501.jpg')).json())[0].removed);

  await page.goto(`${address}#/large/IMG_77777.jpg`);
  await row('IMG_77777.jpg').waitFor();
  check("a file's address leads to its row", true);
});
