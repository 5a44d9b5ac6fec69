// What is typed is found, and stored in its type: node typing.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, send, shoot }) => {
  const putWith = (path, attributes) => put(`${path}?attributes=${encodeURIComponent(JSON.stringify(attributes))}`, 'text');
  const stored = async path => (await send('GET', `v1/attributes/${path}`)).json();
  const contract = 'Contract 381 Ärztekammer.txt';
  const bill = { owner: 'ada', due: '2019-11-30', total: 1100.5, paid: false, code: '007', taken: '2026-07-01T22:30:00.000Z', labels: ['tax', 'keep'] };
  await putWith('papers/Documents/Insurance/Invoice 24 Allianz.txt', bill);
  await putWith(`papers/Documents/Contracts/${contract}`, { ...bill, owner: 'bob', labels: ['tax', 'warranty'] });
  await putWith('papers/A scan with a very long name from the first of July.txt', { title: 'Allianz: an invoice', labels: ['keep'] });

  const box = page.getByRole('searchbox');
  const understood = text => eventually(`the page says: ${text}`, async () => await page.locator('#understood').textContent() === text);
  const found = total => page.locator('#totals').getByText(`${total} found`, { exact: true }).waitFor();
  const search = async text => {
    await box.fill(text);
    await page.keyboard.press('Enter');
  };
  const isWhole = locator => locator.evaluate(element => element.scrollWidth <= element.clientWidth && element.clientWidth > 0);

  await page.goto(`${address}#/papers`);
  await search('invoice allianz');
  await understood('Files and folders with invoice and allianz in the name or an attribute');
  await found(2);
  await shoot('words');
  await search('allianz lables!=keep');
  await understood('Files with allianz in the name or an attribute, where lables!=keepNo file here has the attribute lables.');
  await shoot('missing');

  await search('owner=ada or owner=bob');
  await understood('Files where owner=ada or owner=bob');
  await row(contract).getByRole('button', { name: 'tax' }).click();
  await understood('Files where (owner=ada or owner=bob) and labels=tax');
  await row('Invoice 24 Allianz.txt').getByRole('button', { name: 'keep' }).click();
  await found(1);
  check('a second label narrows the search', await box.inputValue() === '(owner=ada or owner=bob) labels=tax labels=keep');

  await search('owner=bob and total>500 and due<today and labels=tax');
  await row(contract).getByRole('link').click();
  await page.locator('.attributes').getByText('02.07.2026, 00:30').waitFor();
  check('a name is readable beside the details', await isWhole(row(contract).getByRole('link')));
  await shoot('beside-details');

  const save = () => button('Save', '#dialog').press('Enter');
  const value = name => page.getByLabel(`Value of ${name}`);
  await button('Edit attributes').click();
  check('a time is edited in the local zone', await value('taken').inputValue() === '02 Jul 2026 00:30:00');
  await value('due').fill('03/04/2020');
  await save();
  await page.locator('#dialog').getByRole('alert').getByText(/“due”.*could mean/).waitFor();
  await shoot('editor');
  const typed = { due: '31.12.2019', total: '1250,50', paid: 'True', code: '"42"', taken: '02 Jul 2026 09:15:00', labels: '[paid, "Smith, J."]' };
  for (const [name, text] of Object.entries(typed)) await value(name).fill(text);
  await page.keyboard.press('Enter');
  await button('Take out paid').waitFor();
  await button('Take out warranty').click();
  await save();
  await said('Saved the attributes');
  const { due, total, paid, code, taken, labels } = await stored(`papers/Documents/Contracts/${contract}`);
  const edited = JSON.stringify([due, total, paid, code, taken, labels]);
  check(`each value is read as it is typed: ${edited}`, edited === '["2019-12-31",1250.5,true,"42","2026-07-02T07:15:00.000Z",["tax","paid","Smith, J."]]');

  await page.setViewportSize({ width: 390, height: 760 });
  await button('Edit attributes').click();
  await shoot('phone-editor');
  await button('Cancel', '#dialog').click();
  await button('Close the details').click();
  await eventually('a name is readable on a phone', () => isWhole(row(contract).getByRole('link'))); // the save redraws the row
  await shoot('phone-values');
  await search('a');
  await found(5);
  await shoot('phone-words');
  await search('');
  const label = page.locator('.row').getByRole('button', { name: 'keep' });
  await page.locator('#totals').getByText('1 folder').waitFor();
  check('a long name leaves room for a label', await isWhole(label.locator('..')));
  await shoot('phone-long-name');

  await page.getByRole('link', { name: /^A scan/ }).click();
  await button('Edit attributes').click();
  await page.locator('#dialog').getByLabel('Name', { exact: true }).last().fill('due');
  await page.getByLabel('Value', { exact: true }).fill('1.2.2027');
  await save();
  await page.locator('.attributes').getByText('2027-02-01').waitFor();
}, { locale: 'de-DE', timezoneId: 'Europe/Berlin' });
