// Input that comes too fast does nothing, and other input works at once: node gate.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, clickTwice, doubleClicker, eventually, inChromium, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, post, text }) => {
  const dialog = page.locator('#dialog'), doubleClick = await doubleClicker(page);
  const pause = time => page.evaluate(time => { window.pause = time; }, time);
  const visit = async (path, shown) => {
    await page.goto(`${address}#/${path}`);
    await row(shown).waitFor();
  };

  /** Double-clicks each button and link that can be seen, and lets neither click have its effect. */
  const walk = async (scene, within = 'body') => {
    const controls = await page.locator(within).evaluate(top => [...top.querySelectorAll('button:enabled, a')].flatMap(control => {
      const { x, y, width, height } = control.getBoundingClientRect(), at = [x + width / 2, y + height / 2];
      const isNew = !(window.walked ??= new Set()).has(control) && !control.closest('.row:not(:first-child), li:not(:nth-child(-n+2))');
      if (!isNew || !control.contains(document.elementFromPoint(...at))) return [];
      window.walked.add(control);
      return [{ at, name: control.ariaLabel ?? control.textContent }];
    }));
    const repeating = [];
    await page.evaluate(() => { window.isHolding = true; });
    for (const { at, name } of controls) if (await doubleClick.count(() => page.mouse.click(...at), [500]) !== 1) repeating.push(name);
    await page.evaluate(() => { window.isHolding = false; });
    const unexpected = repeating.filter(name => !/^(Sort by .*|(Earlier|Later) change|(Next|Previous) photo)$/.test(name));
    check(`${scene}: of ${controls.length} controls, only those for stepping take a second click ${unexpected}`, controls.length > 0 && unexpected.length === 0);
  };
  const { revision } = await put('docs/guide.md', 'third');
  await post('remove', { paths: ['notes.md', 'song.mp3'] });
  await visit('docs/guide.md', 'plan.txt');
  await button('History').click();
  await button('Diff').first().waitFor();
  for (const part of ['#undo', '.markdown', '.attributes button', '.chunks']) await page.locator(part).waitFor();
  await walk('a folder with details and history');
  await button('History').click();
  await row('plan.txt').getByRole('checkbox').check();
  await walk('a selection');
  await button('Move', '#chosen').click();
  await dialog.getByText('No folders in here.').waitFor();
  await walk('a question', '#dialog');
  await page.keyboard.press('Escape');
  await visit(`?at=${revision}`, 'notes.md');
  await walk('the past');
  await visit('?deleted=true', 'song.mp3');
  await button('Restore song.mp3').waitFor();
  await walk('deleted files');

  // Folders.
  for (const path of ['a/a/a/x', 'a/a/b/x', 'a/b/x', 'a/moved']) await put(path, 'x');
  await visit('', 'a');
  await doubleClick(row('a').getByRole('link'), () => row('moved').waitFor());
  check('a double click on a name opens that folder', page.url().endsWith('#/a'));
  await row('moved').getByRole('checkbox').check();
  await button('Move', '#chosen').click();
  await doubleClick(button('a', '#dialog'), () => dialog.locator('.crumbs a').nth(2).waitFor().then(() => button('b', '#dialog').waitFor()));
  await button('Move here').click();
  await said('Moved moved to a');
  check('also in the dialog', await text('a/a/moved') === 'x');
  await clickTwice(row('b').locator('.time'));
  await row('x').waitFor();
  check('and beside the name, where the details open', page.url().endsWith('#/a/b'));

  // Another's commit moves a row under the pointer.
  await visit('?deleted=true', 'song.mp3');
  await page.locator('.row').first().getByRole('button').hover();
  await post('remove', { paths: ['archive.tar'] });
  await row('archive.tar').waitFor();
  await pause(200);
  const click = async () => { await page.mouse.down(); await page.mouse.up(); };
  await page.evaluate(() => { window.clicks = 0; });
  await click();
  check('a click on a row that has just arrived is dropped', await page.evaluate(() => window.clicks) === 0);
  await pause(0);
  await button('Restore song.mp3').click();
  await button('Cancel').click();
  await dialog.waitFor({ state: 'hidden' });
  check('a button to which the pointer moves works at once', true);

  // Keys.
  await pause(1000);
  await visit('docs', 'plan.txt');
  for (const key of ['End', 'F2']) await page.locator('#list').press(key);
  await dialog.getByRole('textbox').fill('idea.txt');
  await put('docs/plan.txt', 'theirs');
  await pause(0);
  await page.keyboard.press('Enter');
  await dialog.getByText('“plan.txt” was changed').waitFor();
  await pause(500);
  await page.keyboard.press('Enter');
  check('a second Enter does not confirm a conflict', await dialog.isVisible());
  await pause(1000);
  await page.keyboard.press('Enter');
  await said('Renamed to idea.txt');

  // A slow server.
  let tallies = 0, release;
  const held = new Promise(resolve => { release = resolve; });
  await page.route('**/v1/tally', route => { tallies++; held.then(() => route.continue()); });
  await visit('docs/idea.txt', 'idea.txt');
  await button('Delete', '#panel').click();
  await eventually('the question is being prepared', () => tallies === 1);
  await button('Delete', '#panel').click();
  await page.getByRole('link', { name: 'Home' }).click();
  await row('pictures').waitFor();
  release();
  await button('Cancel').click();
  check('a running action is not begun again, and navigation works meanwhile', tallies === 1);

  // A picture that is dragged by a slip. Playwright's own mouse would leave the file out of the drag.
  if (!inChromium(page)) return;
  await visit('pictures/star.png', 'star.png');
  await page.waitForFunction(() => document.querySelector('.preview img')?.naturalWidth > 0);
  await page.evaluate(() => {
    addEventListener('dragover', event => { window.dragged = event.dataTransfer.types.includes('Files') && { isAccepted: event.defaultPrevented }; });
  });
  const tools = await page.context().newCDPSession(page), { x, y } = await page.locator('.preview img').boundingBox();
  const mouse = (type, by) => tools.send('Input.dispatchMouseEvent', { type, x: x + 50 + by, y: y + 50, button: 'left', buttons: 1, clickCount: 1 });
  await mouse('mousePressed', 0);
  for (let by = 10; by <= 80; by += 10) await mouse('mouseMoved', by);
  await page.waitForFunction(() => window.dragged);
  await mouse('mouseReleased', 80);
  check('a drag that began in the page is no upload', !await page.evaluate(() => window.dragged.isAccepted) && await page.locator('#uploads').isHidden());
});
