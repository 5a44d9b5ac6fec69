// A typed value is read by its text alone, and the dialog says how: node values.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

await withPage(async ({ address, page, button, put, post, send, shootAll }) => {
  const putWith = (path, attributes) => put(`${path}?attributes=${encodeURIComponent(JSON.stringify(attributes))}`, 'text');
  const stored = async () => (await send('GET', 'v1/attributes/bills/water.txt')).json();
  const dialog = page.locator('#dialog');
  const rowWith = input => page.locator('.attribute', { has: input });
  const type = async (input, text, reading) => {
    await input.fill(text);
    await rowWith(page.locator(':focus')).getByText(reading, { exact: true }).waitFor();
  };
  const add = async (name, text, reading) => {
    await dialog.getByLabel('Name', { exact: true }).last().fill(name);
    await type(page.getByLabel('Value', { exact: true }).last(), text, reading);
    await button('Add another').click();
  };
  const save = async () => {
    await Promise.all([page.waitForResponse(/v1\/patch/), button('Save', '#dialog').press('Enter')]);
  };

  await putWith('bills/other.txt', { due: 'soon', amount: 'much', zip: 10115 });
  const note = 'The same long beginning, which says nothing about what has changed, ends with: ';
  await putWith('bills/water.txt', { zip: 20095, order: 7, note: `${note}open`, labels: ['tax', 'new'] });
  await page.goto(`${address}#/bills/water.txt`);
  await button('Edit attributes').click();
  await type(page.getByLabel('Value of zip'), '01067', 'text');
  await add('due', '31.12.2019', 'date, 31 December 2019');
  await add('amount', '1.250,50', 'number, 1250.5');
  const order = page.getByLabel('Value of order');
  await type(order, '1.250', '1.250 could mean 1.25 or 1250.');
  await shootAll('values');
  await button('Save', '#dialog').press('Enter');
  await dialog.getByRole('alert').getByText('“order”: 1.250 could mean').waitFor();
  await rowWith(order).getByLabel('Keep as text').check();
  await rowWith(order).getByText('text', { exact: true }).waitFor();
  await save();
  const { zip, due, amount, order: kept } = await stored(), values = JSON.stringify([zip, due, amount, kept]);
  check(`each value is stored as it was shown: ${values}`, values === '["01067","2019-12-31",1250.5,"1.250"]');

  await page.locator('.attributes').getByText('01067').waitFor();
  await button('Edit attributes').click();
  await button('Take out new').click();
  await page.getByLabel('Value of labels').fill('mine');
  await page.getByLabel('Value of note').fill(`${note}paid`);
  await post('patch', { paths: ['bills/water.txt'], add: { labels: ['theirs'] }, patch: { note: `${note}disputed` } });
  await button('Save', '#dialog').press('Enter');
  await dialog.getByText(/note: .*open → .*disputed/).waitFor();
  await save();
  check('labels that two people add are merged', String((await stored()).labels) === 'tax,theirs,mine');
  await page.locator('.versions').getByText(/disputed → .*paid/).waitFor();

  await page.goto(`${address}#/bills?search=${encodeURIComponent('due<today amount>1000')}`);
  await page.locator('#totals').getByText('1 found').waitFor();
  check('a range finds the date and the amount', await page.locator('.row a').textContent() === 'water.txt');
}, { locale: 'en-GB' });
