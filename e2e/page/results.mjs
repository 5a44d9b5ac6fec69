// An action on all results of a search touches exactly those files: node results.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { readFileSync } from 'node:fs';
import { check, withPage, withParameter } from './browser.mjs';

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

await withPage(async ({ address, page, row, button, said, put, post, send, shoot }) => {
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

  // A file that leaves the results while the question is open stays as it is.
  const [spared, ...others] = photos.filter(({ attributes }) => attributes.labels?.includes('blurry')).map(({ path }) => path);
  const moved = others.map(path => `photos/out/${nameOf(path)}`);
  const intoOut = async confirm => {
    await button('out', '#dialog').click();
    await button(confirm, '#dialog').click();
  };
  const addLabel = async () => {
    await page.getByRole('textbox', { name: 'Label' }).fill('seen');
    await page.keyboard.press('Enter');
  };
  for (const [action, answer, outcome, changed] of [
    ['Delete', () => button('Delete', '#dialog').click(), 'Deleted 2 items', others],
    ['Move', () => intoOut('Move here'), 'Moved 2 items', [...others, ...moved]],
    ['Label', addLabel, 'Added “seen” to 2 items', others],
  ]) {
    await search('labels=blurry spared!=true', 3);
    await page.getByLabel('Select all').check();
    await button(action, '#chosen').click();
    await page.locator('dialog[open]').waitFor();
    await post('patch', { paths: [spared], patch: { spared: true } });
    await answer();
    await page.locator('#dialog').getByText('The search no longer finds 1 item').waitFor();
    await button({ Delete: 'Delete', Move: 'Move here', Label: 'Add' }[action], '#dialog').click();
    await said(outcome);
    check(`${action} leaves what the search has ceased to find`, isSame(await touched(), changed));
    await undo();
    await post('patch', { paths: [spared], patch: { spared: null } });
  }

  // A label that a program has stored as a number is removed like a text.
  const years = [['tax', 2024], [2024, '2024'], ['2024', 7]];
  for (const [i, labels] of years.entries()) await put(`photos/year${i}?attributes=${encodeURIComponent(JSON.stringify({ labels }))}`, 'a bill');
  for (const outcome of ['Removed “2024” from 3 items', 'Nothing that you selected has the label']) {
    await search('year', 3);
    await page.getByLabel('Select all').check();
    await button('Label', '#chosen').click();
    await page.getByRole('textbox', { name: 'Label' }).fill('2024');
    await button('Remove', '#dialog').click();
    await said(outcome);
  }
  const left = await files();
  check('only that label is removed', String(years.map((_, i) => left.get(`photos/year${i}`))) === 'tax,undefined,7');
  for (const i of years.keys()) await send('DELETE', `v1/files/photos/year${i}`);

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
  await button('Restore', '#dialog').click();
  await said('Restored');
  const unlabeled = photos.filter(({ attributes }) => !isKept(attributes)).map(({ path }) => path);
  check('Restore brings the results back', isSame([...(await files()).keys()], [...unlabeled, 'photos/Rome.txt']));

  // After a commit, one selected row does not make the page read all results.
  for (let i = 0; i < 256; i++) await put(`many/${i} row`, 'x');
  // Short answers make these few files take several requests, as thousands would.
  await page.route(/\/v1\/search\/many/, withParameter('limit', 200));
  await page.goto(`${address}#/many?search=row`);
  await page.locator('#totals').getByText('256 found').waitFor();
  await page.locator('#rows input').first().check();
  const continued = [];
  page.on('request', request => { if (/\/search\/.*after=[^&]/.test(request.url())) continued.push(request.url()); });
  for (const [i, total] of [257, 258].entries()) {
    await put(`many/row${i}`, 'x');
    await page.locator('#totals').getByText(`${total} found`).waitFor();
  }
  check('the selection stays, and costs no further request', await page.locator('#how-many').textContent() === '1 selected' && continued.length === 0);
  await page.unrouteAll({ behavior: 'wait' }); // a handler fails if the browser closes during its request

  // "Undoing…" stays for as long as the undo takes.
  await page.clock.install();
  await button('Delete', '#chosen').click();
  await button('Delete', '#dialog').click();
  let release;
  const held = new Promise(resolve => { release = resolve; });
  await page.route('**/v1/undo', route => held.then(() => route.continue()));
  await button('Undo', '#status').click();
  await page.clock.fastForward(10_000);
  check('a long undo is still shown', await page.locator('#status').textContent() === 'Undoing…');
  release();
  await said('Undone');
});
