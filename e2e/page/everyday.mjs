// What a person reaches for in the first minutes: node everyday.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, post, send, text, shoot }) => {
  const visit = path => page.goto(`${address}#/${path}`), strangers = [];
  page.on('request', request => { if (!request.url().startsWith(address)) strangers.push(request.url()); });

  // Deleted files.
  await put('before/lost.txt', 'lost');
  await post('remove', { paths: ['before/lost.txt', 'notes.md', 'docs/plan.txt'] });
  await post('move', { from: 'before', to: 'after' });
  await visit('');
  await button('Deleted').click();
  await row('plan.txt').getByText('in docs').waitFor();
  await shoot('deleted');
  await button('Restore lost.txt').click();
  await button('Restore', '#dialog').click();
  await row('lost.txt').waitFor({ state: 'detached' });
  check('a deleted file is restored to where its folder is now', await text('after/lost.txt') === 'lost');
  await page.getByRole('checkbox', { name: 'Select all' }).check();
  await button('Restore', '#chosen').click();
  await button('Restore', '#dialog').click();
  await page.getByText('Nothing that was deleted here').waitFor();
  check('so are several at once', await text('notes.md') === '# Notes\n' && await text('docs/plan.txt') !== 404);
  const album = ['album/a.jpg', 'album/may/b.jpg'];
  for (const path of album) await put(path, path);
  const deleteAlbum = async () => {
    for (const path of [...album, 'album/may', 'album']) await send('DELETE', `v1/files/${path}`);
  };
  const albumIsBack = async () => String(await Promise.all(album.map(text))) === String(album);
  await deleteAlbum();
  await button('Restore album').click();
  await button('Restore', '#dialog').click();
  await eventually('a folder that was deleted file by file comes back whole', albumIsBack);
  await deleteAlbum();
  await visit('album');
  await page.getByText('This folder was deleted.').getByRole('button', { name: 'Restore' }).click();
  await button('Restore', '#dialog').click();
  await eventually('also from its own address', albumIsBack);

  // The folder picker.
  await visit('readme.txt');
  await button('Copy', '#panel').click();
  await button('Copy here').click();
  await row('readme copy.txt').waitFor();
  await button('Move', '#panel').click();
  check('nothing moves to where it is', await button('Move here').isDisabled());
  await button('docs', '#dialog').click();
  await button('New folder', '#dialog').click();
  await page.keyboard.type('filed\n');
  await page.locator('#dialog').getByRole('link', { name: 'filed' }).waitFor();
  await shoot('picker');
  await button('Move here').click();
  await said('Moved readme.txt');
  check('a file is moved into a folder made on the way', await text('docs/filed/readme.txt') === 'Hello.\n');
  for (const name of ['docs', 'notes.md']) await page.getByRole('checkbox', { name: `Select ${name}` }).check();
  await button('Copy', '#chosen').click();
  await button('after', '#dialog').click();
  await button('Copy here').click();
  await said('Copied 2 items');
  check('several are copied', await text('after/docs/filed/readme.txt') === 'Hello.\n' && await text('notes.md') === await text('after/notes.md'));

  // Versions come first.
  await visit('docs/guide.md');
  await page.locator('.chunks').waitFor();
  const top = async selector => (await page.locator(selector).last().boundingBox()).y;
  check('versions are in view, above chunks and digest', await top('.versions li') < Math.min(700, await top('.chunks'), await top('.facts')));

  // Photos.
  for (const name of ['2.png', '10.png']) await post('copy', { from: 'pictures/star.png', to: `pictures/${name}` });
  await put('pictures/3.txt', 'no photo');
  await visit('pictures/2.png');
  await row('2.png').waitFor();
  await page.locator('.preview img').click();
  await page.locator('#wide').getByText('1 of 3').waitFor();
  await button('Next photo').click();
  await page.locator('#wide').getByRole('heading', { name: '10.png' }).waitFor();
  await shoot('photo');
  for (const key of ['ArrowRight', 'ArrowRight', 'ArrowLeft']) await page.keyboard.press(key);
  await page.waitForFunction(() => document.querySelector('#wide img[alt*="10.png"]')?.naturalWidth > 0);
  await page.keyboard.press('Escape');
  await page.locator('#panel').getByRole('heading', { name: '10.png' }).waitFor();
  check('photos are gone through in the order of the list', true);

  // Markdown and CSV.
  await put('docs/page.md', ['# Title &amp; *more*', '<script>document.title = "ran"</script>', '<img src=x onerror="document.title = \'ran\'">',
    '[bad](javascript:alert(1)) [worse](JaVa&#9;Script:alert(1)) [data](data:text/html,x) [plan](plan.txt) [site](https://example.invalid/)',
    '![near](../pictures/star.png) ![far](https://example.invalid/a.png)', '- one\n- `<b>`', '| a | b |\n| - | -: |\n| 1 | 2 |', '>'.repeat(5000)].join('\n\n'));
  await visit('docs/page.md');
  const markdown = page.locator('.markdown');
  await markdown.getByRole('heading', { name: 'Title & more' }).waitFor();
  check('Markdown is rendered', await markdown.locator('li').count() === 2 && await markdown.locator('td.right').textContent() === '2');
  check('its HTML stays text', (await markdown.textContent()).includes('<script>') && await markdown.locator('script, b, [onerror]').count() === 0);
  const links = await markdown.locator('a').evaluateAll(all => all.map(link => link.getAttribute('href')));
  check(`it links to files and sites alone: ${links}`, links.join() === '#/docs/plan.txt,https://example.invalid/,https://example.invalid/a.png');
  check('it shows pictures of the database alone', (await markdown.locator('img[src]').getAttribute('src')).startsWith('v1/files/pictures/star.png?inline=true'));
  await button('Large view').click();
  await shoot('markdown');
  await page.locator('#wide').getByRole('link', { name: 'plan' }).click();
  await page.locator('#wide').waitFor({ state: 'hidden' });
  await page.locator('#panel').getByRole('heading', { name: 'plan.txt' }).waitFor();
  await send('PUT', 'v1/files/docs/table.csv', '\ufeffname;note\r\n"Smith; J.";"two\nlines, ""quoted"""\r\n<b>x</b>;=1+1\r\n');
  await visit('docs/table.csv');
  await page.locator('.table').waitFor();
  check('CSV is a table of text', (await page.locator('.table :is(th, td)').allTextContents()).join('|') === 'name|note|Smith; J.|two\nlines, "quoted"|<b>x</b>|=1+1');
  check(`no other host is asked: ${strangers}`, strangers.length === 0);
});
