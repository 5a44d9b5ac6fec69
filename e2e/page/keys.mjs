// The page is used by keys alone, and axe-core finds no fault: node keys.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { check, eventually, withPage } from './browser.mjs';

const axe = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

await withPage(async ({ address, page, row, button, said, put, text, shoot }) => {
  const attributes = encodeURIComponent(JSON.stringify({ labels: ['tax'], summary: 'many words '.repeat(200), text: 'a line\n'.repeat(200) }));
  for (const name of ['a', 'b', 'c']) await put(`Documents/Archive/bill ${name}.txt?attributes=${attributes}`, 'a line\n'.repeat(30));

  const { keyboard } = page, box = page.getByRole('searchbox'), list = page.locator('#list');
  // One query finds the element and its focus, since a commit may replace the element at any moment.
  const hasFocus = (promise, locator) => eventually(promise, async () => await locator.and(page.locator(':focus')).count() === 1);
  const showsDetails = name => page.locator('#panel').getByRole('heading', { name }).waitFor();
  const isInView = async locator => {
    const { x, y, width, height } = await locator.boundingBox();
    return locator.evaluate((element, middle) => element.contains(element.ownerDocument.elementFromPoint(...middle)), [x + width / 2, y + height / 2]);
  };
  const isAccessible = async where => {
    await page.evaluate(axe);
    const { violations } = await page.evaluate('axe.run()');
    check(`axe finds nothing ${where}${violations.map(one => `\n  ${one.id}: ${one.nodes[0].html}`).join('')}`, violations.length === 0);
  };

  await page.goto(`${address}#/Documents/Archive`);
  await row('bill a.txt').waitFor();
  await keyboard.press('/');
  await keyboard.type('labels!=T');
  await page.getByRole('option', { name: 'labels tax 3' }).waitFor();
  await keyboard.press('ArrowDown');
  await keyboard.press('ArrowDown');
  await hasFocus('Arrow Down leads through the suggestions to the list', list);
  const column = page.locator('#columns').getByText('labels');
  await column.waitFor();
  await box.fill('');
  await keyboard.type('bill');
  await keyboard.press('Enter');
  await keyboard.press('ArrowDown');
  await column.waitFor({ state: 'detached' }); // until then, the rows are those of the first search
  await page.locator('#row-0.active').waitFor();
  await keyboard.press('i');
  await showsDetails('bill a.txt');
  await keyboard.press('ArrowDown');
  await showsDetails('bill b.txt');
  await hasFocus('the details follow the arrows, which stay with the list', list);

  await keyboard.press(' ');
  await button('Edit attributes').waitFor();
  check('long attributes leave their button in view', await isInView(button('Edit attributes')));
  await isAccessible('with a selected row and long attributes');
  await shoot('long-attributes');
  await button('Label', '#chosen').press('Enter');
  await page.getByRole('textbox', { name: 'Label' }).fill('seen');
  await keyboard.press('Enter');
  await said('Added');
  await hasFocus('the list has the focus after Label', list);
  await button('seen', '#panel').waitFor();
  await button('Edit attributes').press('Enter');
  await page.getByLabel('Value of summary').fill('short');
  await keyboard.press('Enter');
  await page.locator('.attributes').getByText('short').waitFor();
  await hasFocus('Edit attributes has the focus after Save', button('Edit attributes'));

  await button('Delete', '#panel').press('Enter');
  await button('Delete', '#dialog').press('Enter');
  await said('Deleted');
  await hasFocus('the list has the focus after a delete', list);
  await keyboard.press('ControlOrMeta+z');
  await said('Undone');
  await keyboard.press('ControlOrMeta+z');
  check('Ctrl+Z takes back the delete, and not the typing', await text('Documents/Archive/bill b.txt') !== 404 && await box.inputValue() === 'bill');

  await keyboard.press('?');
  await page.locator('#dialog').getByText('Rename').waitFor();
  await isAccessible('in the list of keys');

  await page.setViewportSize({ width: 390, height: 760 });
  await page.goto(`${address}#/Documents/Archive`);
  await page.reload();
  await row('bill a.txt').waitFor();
  check('a phone shows the name of the folder', await isInView(page.locator('#crumbs [aria-current]')));
});
