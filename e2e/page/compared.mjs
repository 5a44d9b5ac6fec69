// A search says what it could not compare, and the dialogs store what it can: node compared.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, send, shootAll }) => {
  const putWith = (path, attributes) => put(`${path}?attributes=${encodeURIComponent(JSON.stringify(attributes))}`, 'text');
  const stored = async path => (await send('GET', `v1/attributes/${path}`)).json();
  const dialog = page.locator('#dialog'), box = page.getByRole('searchbox'), line = page.locator('.uncompared');
  const search = async (typed, names) => {
    await box.fill(typed);
    await page.keyboard.press('Enter');
    await eventually(`${typed} finds ${names}`, async () => (await page.locator('#understood').textContent()).includes(typed.split(' ').at(-1)) && String(await page.locator('.row a').allTextContents()) === names);
  };
  const listed = async () => {
    await button('List them').click();
    const names = String(await dialog.locator('a').allTextContents());
    await button('Close', '#dialog').click();
    return names;
  };

  const bills = { a: [2400, '2020-01-15'], b: ['about 2k', '2020-02-15'], c: [3200, 'Ende März'], d: [10, 'bald'], e: ['1.250,50', '15.06.2019'], f: [50, '2020-03-01'] };
  for (const [name, [amount, due]] of Object.entries(bills)) await putWith(`bills/${name}`, { amount, due });
  await put('bills/none', 'text');
  await page.goto(`${address}#/bills`);
  await search('due<today amount>1000', 'a,e');
  await line.getByText('2 files could not be compared').waitFor();
  await shootAll('uncompared');
  check('those are listed which only their type keeps out', await listed() === 'b,c');
  await search('amount!=null', 'a,b,c,d,e,f');
  check('without a range there is no such line', await line.count() === 0);
  await page.getByRole('button', { name: 'Sort by amount' }).click();
  await line.getByText('2 files could not be sorted by amount').waitFor();
  check('an order names the texts among numbers', await listed() === 'e,b');
  await box.fill('due<heute');
  await page.locator('#empty').getByText('"due" has dates').waitFor();
  await box.fill('amount>1k');
  await page.locator('#empty').getByText('"amount" has numbers').waitFor();

  // The dialog.
  await page.goto(`${address}#/bills/none`);
  await button('Add attributes').click();
  const value = page.getByLabel('Value', { exact: true });
  await dialog.getByLabel('Name', { exact: true }).fill('Amount');
  await page.getByLabel('Use the existing name “amount”').waitFor();
  for (const [typed, reading] of [
    ['15. Dezember 2026', 'date, 15. Dezember 2026'], ['October 3rd, 2026', 'date, 3. Oktober 2026'], ['31. Februar 2026', '31. Februar 2026 is no day of the calendar.'],
    ['2026-02-30', '2026-02-30 is no day of the calendar.'], ['Mai 2026 bis 3', 'text'], ['$3,200.00', 'number, 3200'], ['1.999,-', 'number, 1999'], ['2.400,00 €', 'number, 2400'],
  ]) {
    await value.fill(typed);
    await dialog.locator('.value').getByText(reading, { exact: true }).waitFor();
  }
  await shootAll('existing-name');
  await button('Save', '#dialog').click();
  await said('Saved the attributes');
  check('an amount is stored as a number, under the name that exists', (await stored('bills/none')).amount === 2400);

  // Labels.
  for (const [name, label] of Object.entries({ a: 'keep', b: 'Keep', c: 'KÉEP', d: 'old' })) await putWith(`notes/${name}`, { labels: [label, 'x'] });
  await page.goto(`${address}#/notes`);
  await row('b').getByRole('button', { name: 'Keep' }).click();
  await page.locator('#totals').getByText('3 found').waitFor();
  await search((await box.inputValue()).replace('=', '!='), 'd');
  await box.fill('labels=KÉ');
  await page.getByRole('option', { name: 'KÉEP' }).click();
  await page.locator('#totals').getByText('3 found').waitFor();
  await page.getByLabel('Select all').check();
  await button('Label', '#chosen').click();
  await page.getByRole('textbox', { name: 'Label' }).fill('keep');
  await button('Remove', '#dialog').click();
  await said('Removed “keep” from 3 items');
  const left = await Promise.all([...'abc'].map(async name => (await stored(`notes/${name}`)).labels));
  check('a label is removed in each spelling', String(left) === 'x,x,x');
}, { locale: 'de-DE' });
