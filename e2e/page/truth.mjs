// What the page says of the past, of addresses and of errors: node truth.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';
import { noise } from './content.mjs';

await withPage(async ({ address, page, row, button, said, put, post, send, text, shoot }) => {
  const visit = path => page.goto(`${address}#/${path}`), changes = page.locator('#commit');

  for (const name of 'abcdefg') await put(`same/${name}`, noise('same', 1 << 20));
  await visit('');
  await button('Storage').click();
  const percent = parseInt(await page.locator('.headline b').textContent());
  check(`identical files count as saved: ${percent} %`, percent >= 88 && percent <= 91); // 1 MiB is left of them and of 3.2 MiB that compress

  // History.
  for (const content of ['one', 'two']) await put('old/a.txt', content);
  await Promise.all([...Array(22).keys()].map(async k => { for (let i = 0; i < 50; i++) await send('PUT', `v1/directories/other/${k}-${i}`); }));
  await visit('old');
  await row('a.txt').waitFor();
  await button('History').click();
  await changes.getByText('changed /a.txt').waitFor();
  await button('Undo this').click();
  await said('Undone');
  check('History finds and undoes what is 1100 commits old', await text('old/a.txt') === 'one');
  const [first] = await (await send('GET', 'v1/history/old/a.txt')).json();
  await visit(`?at=${first.revision}`);
  await page.locator('#when', { hasText: `${first.revision} ·` }).waitFor();
  await page.getByText(`revision ${first.revision}.`).waitFor();
  check('an address in the past says so, and History reaches it', true);
  await shoot('past');
  await button('Earlier change').click();
  await row('old').waitFor({ state: 'detached' });
  await page.getByLabel('Go to the end of a day').fill('2001-01-01');
  await said('The history does not go back to that day.');

  await put('first/inner/a.txt', 'a');
  await post('move', { from: 'first', to: 'second' });
  await visit('second/inner');
  await changes.getByRole('link', { name: '/first/inner' }).click();
  await changes.getByText('added /a.txt').waitFor();
  check('the history of a folder that moved leads to where it was', true);

  // Undo.
  await visit('old');
  for (const [content, time] of [['good', '1700000000'], ['bad', '1700000100']]) await send('PUT', 'dav/old/timed.txt', content, { 'X-OC-Mtime': time });
  const saved = (await (await send('GET', 'v1/commits/old')).json()).find(commit => commit.changes[0].action === 'changed');
  await visit(`old?at=${saved.revision}`);
  await page.locator('#when', { hasText: `${saved.revision} ·` }).waitFor();
  await button('Undo this').click();
  await eventually('a save that came with its time is undone', async () => await text('old/timed.txt') === 'good');
  await post('remove', { paths: ['old/a.txt', 'readme.txt'] });
  await page.locator('#runs').getByText('1 removed: a.txt').click();
  await changes.getByText('removed /a.txt').waitFor();
  await button('Undo this').click();
  await row('a.txt').waitFor();
  check('Undo takes back what it lists, and no more', await text('readme.txt') === 404);
  await button('History').click();

  // Restore.
  const { revision } = await put('old/b.txt', 'b');
  await send('DELETE', 'v1/files/old/b.txt');
  await visit(`?at=${revision}`);
  await button('Details of old').click();
  await button('Restore', '#panel').click();
  await button('Restore', '#dialog').click();
  await said('Restored old');
  check('a folder that still exists is restored', await text('old/b.txt') === 'b');
  await send('DELETE', 'v1/files/old?recursive=true');
  await visit('old/b.txt');
  await page.getByText('This file was deleted.').waitFor();
  await button('Restore', '#empty').click();
  await button('Restore', '#dialog').click();
  await page.locator('.preview pre', { hasText: 'b' }).waitFor();
  check('a file is restored with its folder, from its address', true);

  // Addresses and names.
  await put(`odd/${encodeURIComponent('100% #1?.json')}`, '[{"name":"no row","kind":"file"}]');
  await visit('odd');
  const own = await row('100% #1?.json').getByRole('link').evaluate(link => link.href);
  await page.goto('about:blank');
  await page.goto(own);
  await page.locator('.preview pre', { hasText: 'no row' }).waitFor();
  await eventually("a file's own address shows it in its folder", async () => await page.locator('.row').count() === 1 && (await page.title()).startsWith('odd'));
  await visit('docs');
  await row('plan.txt').getByRole('link').click();
  await row('guide.md').getByRole('link').click();
  await page.goBack();
  await page.locator('#panel').waitFor({ state: 'hidden' });
  check('Back closes the details, and stays in the folder', page.url().endsWith('#/docs'));
  const name = async (question, value, action) => { await page.getByRole('textbox', { name: question }).fill(value); await button(action, '#dialog').click(); };
  await row('plan.txt').getByRole('link').click();
  await button('Rename', '#panel').click();
  await name('Rename', 'guide.md', 'Rename');
  await page.locator('#dialog').getByText('Something named “guide.md” is there already.').waitFor();
  await name('Rename', 'idea.txt', 'Rename');
  await page.getByRole('heading', { name: 'idea.txt' }).waitFor();
  check('errors are sentences, and the details follow a rename', page.url().endsWith('#/docs/idea.txt'));
  await visit('');
  await button('New folder').click();
  await name('New folder', '..', 'Make');
  await page.getByText('“..” cannot be a name.').waitFor();
  await name('New folder', 'docs', 'Make');
  await page.locator('#dialog').getByText('A folder named “docs” is there already.').waitFor();
  await button('Cancel').click();

  // Text as it comes.
  for (const [file, content, begins] of [['cut', '語'.repeat(100000), '語語'], ['latin', Buffer.from('café', 'latin1'), 'caf\ufffd'], ['wide', Buffer.from('\ufeffnaïve', 'utf16le'), 'naïve']]) {
    await put(`texts/${file}.txt`, content);
    await visit(`texts/${file}.txt`);
    await page.locator('.preview pre', { hasText: begins }).waitFor();
  }
  await put('texts/binary', noise('binary', 1000));
  await visit('texts/binary');
  await page.getByText('There is no preview').waitFor();
  check('long, Latin-1 and UTF-16 text is shown, and nothing else as text', true);
});
