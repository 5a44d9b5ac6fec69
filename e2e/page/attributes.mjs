// Attributes are searched, shown and edited: node attributes.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, send, shoot }) => {
  const putWith = (path, attributes) => put(`${path}?attributes=${encodeURIComponent(attributes)}`, 'text');
  const stored = async path => (await send('GET', `v1/attributes/${path}`)).text();
  await putWith('library/a.txt', '{"owner": "ada", "year": 2026, "id": 9007199254740993, "code": "007", "note": "<b>x</b>", "in": {"a": 1, "b": 2}}');
  await putWith('library/b.txt', '{"owner": "ada lovelace", "year": 2019}');
  await put('library/day=1.txt', 'text');

  await page.goto(`${address}#/library`);
  for (const [text, name] of [['year>=2020', 'a.txt'], ['owner="ada lovelace"', 'b.txt'], ['day=1', 'day=1.txt'], ['year>1 a.t', 'a.txt']]) {
    await page.getByRole('searchbox').fill(text);
    await page.keyboard.press('Enter');
    await row(name).waitFor();
    await page.locator('#totals').getByText('1 found').waitFor();
  }

  await page.goto(`${address}#/library/a.txt`);
  const section = page.locator('.attributes');
  await section.getByText('9007199254740993').waitFor();
  check('a value stays text', await section.getByText('<b>x</b>').isVisible());
  await shoot('attributes');
  await button('Edit attributes').click();
  await page.getByLabel('Value of owner').fill('eve');
  await page.getByLabel('Value of in').fill('{"a": 1}');
  await button('Remove year').click();
  await page.locator('#dialog').getByLabel('Name', { exact: true }).last().fill('owner');
  await page.getByLabel('Value', { exact: true }).fill('["paid", 18014398509481985]');
  await button('Save', '#dialog').press('Enter');
  await page.getByText('“owner” is there twice.').waitFor();
  await shoot('editing');
  await page.locator('#dialog').getByLabel('Name', { exact: true }).last().fill('labels');
  await page.keyboard.press('Enter');
  await said('Saved the attributes');
  await section.getByText('eve').waitFor();
  const saved = await stored('library/a.txt');
  for (const part of ['"owner":"eve"', '"in":{"a":1}', '"labels":["paid",18014398509481985]', '"id":9007199254740993', '"code":"007"']) {
    check(`${part} is stored`, saved.includes(part));
  }
  check('year is removed', !saved.includes('year'));

  await button('Edit attributes').click();
  await page.getByLabel('Value of owner').waitFor();
  await send('PATCH', 'v1/attributes/library/a.txt', '{"owner": "bob"}', { 'Content-Type': 'application/json' });
  await page.getByLabel('Value of owner').fill('mallory');
  await button('Save', '#dialog').press('Enter');
  await page.locator('#dialog').getByRole('alert').getByText('Meanwhile, “a.txt” was changed.').waitFor();
  check("somebody else's edit is not overwritten", (await stored('library/a.txt')).includes('bob'));
  await button('Cancel', '#dialog').click();
  await section.getByText('bob').waitFor();

  await button('Edit attributes').click();
  await page.getByLabel('Value of id').fill('1');
  await send('PATCH', 'v1/attributes/library/a.txt', '{"scanned": true}', { 'Content-Type': 'application/json' });
  await section.getByText('scanned').waitFor();
  await button('Save', '#dialog').press('Enter');
  await page.locator('#dialog').getByText('scanned: none → true').waitFor();
  await button('Save', '#dialog').press('Enter');
  await page.locator('.versions').getByText('id: 9007199254740993 → 1').waitFor();
  check('a change of another attribute is shown, and not lost', (await stored('library/a.txt')).includes('"scanned":true'));

  await button('Edit attributes').click();
  await page.getByLabel('Value of owner').fill('carol');
  await send('PATCH', 'v1/attributes/library/a.txt', '{"owner": "dan"}', { 'Content-Type': 'application/json' });
  await button('Save', '#dialog').press('Enter');
  await page.locator('#dialog').getByText('owner: bob → dan').waitFor();
  await button('Save', '#dialog').press('Enter');
  await section.getByText('carol').waitFor();
});
