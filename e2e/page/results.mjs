// An action on all results of a search touches exactly those files: node results.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { readFileSync } from 'node:fs';
import { check, withPage } from './browser.mjs';

const photos = Array.from({ length: 12 }, (_, i) => ({
  path: `photos/${['Rome', 'Oslo', 'Rome/Forum'][i % 3]}/IMG_${i}.jpg`,
  attributes: { labels: [['keep'], ['blurry'], ['keep', 'print'], undefined][i % 4], owner: i < 5 ? 'ada' : 'bob' },
}));
const isKept = ({ labels = [] }) => labels.includes('keep');

// A folder has no attributes, so it meets each of these conditions.
const searches = {
  'labels!=keep': attributes => !isKept(attributes),
  'owner!=ada and labels!=print': ({ owner, labels = [] }) => owner !== 'ada' && !labels.includes('print'),
  '{"labels": {"$exists": false}}': ({ labels }) => !labels,
};

const nameOf = path => path.split('/').at(-1);
const isSame = (some, others) => String(some.toSorted()) === String(others.toSorted());

await withPage(async ({ address, page, row, button, said, put, send, shoot }) => {
  for (const { path, attributes } of photos) await put(`${path}?attributes=${encodeURIComponent(JSON.stringify(attributes))}`, 'a photo');
  await send('PUT', 'v1/directories/photos/out');

  /** Returns the labels of every file, by its path. */
  const files = async () => {
    const { found } = await (await send('GET', 'v1/search/photos?kind=file&select=labels')).json();
    return new Map(found.map(({ path, attributes }) => [`photos${path}`, String(attributes?.labels)]));
  };
  const before = await files();
  /** Returns the paths of the files that have come, gone or got other labels. */
  const touched = async () => {
    const now = await files();
    return [...new Set([...before.keys(), ...now.keys()])].filter(path => before.get(path) !== now.get(path));
  };
  const search = async (text, total) => {
    await page.goto(`${address}#/photos`);
    await page.locator('#understood').waitFor({ state: 'hidden' });
    await page.goto(`${address}#/photos?search=${encodeURIComponent(text)}`);
    await page.locator('#totals').getByText(`${total} found`, { exact: true }).waitFor();
  };
  const asks = question => page.locator('#dialog').getByRole('heading', { name: question, exact: true }).waitFor();
  /** Returns the photos that a click downloads. A zip has its names in plain text. */
  const packedBy = async control => {
    const [download] = await Promise.all([page.waitForEvent('download'), control.click()]);
    const zip = readFileSync(await download.path(), 'latin1');
    return photos.map(({ path }) => path).filter(path => zip.includes(nameOf(path)));
  };
  const undo = async () => {
    await button('Undo', '#status').click();
    await said('Undone');
  };

  for (const [text, holds] of Object.entries(searches)) {
    const shown = photos.filter(({ attributes }) => holds(attributes)).map(({ path }) => path);
    const arrived = shown.map(path => `photos/out/${nameOf(path)}`);
    const chooseForAll = async action => {
      await search(text, shown.length);
      await page.getByLabel('Select all').check();
      await button(action, '#chosen').click();
    };

    await search(text, shown.length);
    check(`${text}: Download packs the results`, isSame(await packedBy(button('Download', '#bar')), shown));
    await page.getByLabel('Select all').check();
    check(`${text}: Download packs the selection`, isSame(await packedBy(button('Download', '#chosen')), shown));

    await button('Delete', '#chosen').click();
    await asks(`Delete ${shown.length} files?`);
    await button('Delete', '#dialog').click();
    await said('Deleted');
    check(`${text}: Delete takes the results`, isSame(await touched(), shown));
    await undo();

    await chooseForAll('Label');
    await page.getByRole('textbox', { name: 'Label' }).fill('seen');
    await page.keyboard.press('Enter');
    await said(`Added “seen” to ${shown.length} items`);
    check(`${text}: Label changes the results`, isSame(await touched(), shown));
    await undo();

    await chooseForAll('Move');
    await asks(`Move ${shown.length} files`);
    await button('out', '#dialog').click();
    await button('Move here', '#dialog').click();
    await said('Moved');
    check(`${text}: Move takes the results`, isSame(await touched(), [...shown, ...arrived]));
    await undo();

    await chooseForAll('Copy');
    await asks(`Copy ${shown.length} files`);
    await button('out', '#dialog').click();
    await button('Copy here', '#dialog').click();
    await said('Copied');
    check(`${text}: Copy takes the results`, isSame(await touched(), arrived));
    for (const path of arrived) await send('DELETE', `v1/files/${path}`);
  }

  // A plain word also finds folders. The question then counts the files beneath them.
  await put('photos/Rome.txt', 'notes');
  await search('rome', 2);
  await row('Rome').getByRole('checkbox').check();
  await button('Delete', '#chosen').click();
  await asks('Delete Rome with 8 files?');
  await button('Cancel', '#dialog').click();
  await page.getByLabel('Select all').check();
  await button('Delete', '#chosen').click();
  await asks('Delete 9 files (8 of them in 1 folder)?');
  await shoot('question');
  await button('Cancel', '#dialog').click();

  // In the past, too, only the results can be restored.
  const { lastRevision } = await (await send('GET', 'v1/info')).json();
  await send('DELETE', 'v1/files/photos?recursive=true');
  await page.goto(`${address}#/photos?at=${lastRevision}&search=${encodeURIComponent('labels!=keep')}`);
  await page.locator('#totals').getByText('7 found').waitFor();
  await button('Back to now').waitFor();
  check('a search hides Restore all', await button('Restore all').isHidden());
  await page.getByLabel('Select all').check();
  await button('Restore', '#chosen').click();
  await said('Restored');
  const unlabeled = photos.filter(({ attributes }) => !isKept(attributes)).map(({ path }) => path);
  check('Restore brings the results back', isSame([...(await files()).keys()], [...unlabeled, 'photos/Rome.txt']));
});
