// A library of 1,500 documents is searched, sorted and labeled: node library.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, send, shoot }) => {
  const box = page.getByRole('searchbox');
  const found = total => page.locator('#totals').getByText(`${total} found`, { exact: true }).waitFor();
  const commits = async () => (await (await send('GET', 'v1/commits/bills')).json()).length;
  const search = async text => {
    await box.fill(text);
    await page.keyboard.press('Enter');
  };

  await page.goto(`${address}#/bills`);
  await row('bill-0002.txt').getByRole('button', { name: '<b>R&D</b> a=b' }).click();
  await found(300);
  await box.fill('labels=tax and owner=');
  await page.getByRole('option', { name: 'owner Ada Lovelace 200' }).waitFor();
  await page.keyboard.press('ArrowUp');
  await shoot('suggestions');
  await page.keyboard.press('Enter');
  await found(100);
  check('a suggestion finishes the text', await box.inputValue() === 'labels=tax and owner=bob');
  await search('amount>1,000');
  await page.locator('#empty').getByText(/1,000/).waitFor();
  await shoot('unclear');

  await search('amount > 100 and owner != eve and due < 1.1.2027');
  await found('1,400');
  await button('Sort by amount').click();
  await page.locator('#row-0').getByRole('gridcell', { name: '101', exact: true }).waitFor();
  await shoot('results');
  await page.locator('#list').press('End');
  await page.locator('#row-1399').getByText('bill-0000.txt').waitFor();

  await page.getByLabel('Select all').check();
  await button('Label', '#chosen').click();
  await button('paid 900', '#dialog').waitFor();
  await page.getByRole('textbox', { name: 'Label' }).fill('checked');
  await shoot('labeling');
  await page.keyboard.press('Enter');
  await said('Added “checked” to 1,400 items');
  check('all are labeled in one commit', await commits() === 2);
  await button('History').click();
  await page.locator('#commit').getByText('· labels').first().waitFor();
  await page.locator('#list').press('End');
  await row('bill-0000.txt').getByRole('link').click();
  await page.locator('.versions').getByText('labels: paid, tax → paid, tax, checked').waitFor();
  await shoot('labeled');
  await button('checked', '#panel').click();
  await button('Sort by labels').waitFor();
  await found('1,400');
  await button('Sort by name').click(); // the label has narrowed the search, which is still sorted by amount
  await button('Earlier change').click();
  await found(0);
  await button('History').click();

  await page.setViewportSize({ width: 390, height: 760 });
  await box.fill('owner=bob amount>0 labels=ta');
  await page.getByRole('option', { name: 'labels tax 100' }).click();
  await found(100);
  await row('bill-0005.txt').getByRole('checkbox').check();
  await shoot('phone-results');
  check('a phone shows the values', await row('bill-0005.txt').getByText('1495').isVisible());
  check('a phone does not scroll sideways', await page.evaluate('document.documentElement.scrollWidth') === 390);
  await button('Label', '#chosen').click();
  await button('tax 300', '#dialog').click();
  await shoot('phone-labeling');
  await button('Remove', '#dialog').click();
  await found(99);
  await button('Undo', '#status').click();
  await found(100);
  await page.emulateMedia({ colorScheme: 'dark' });
  await box.fill('');
  await page.getByRole('option', { name: 'labels checked 1,400' }).waitFor();
  await row('bill-0001.txt').waitFor();
  await shoot('phone-folder');
});
