// A search means what a person means by it: node spelling.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, post, send, text, shootAll }) => {
  const files = { a: ['Keep', 5.99], b: ['kéep', 1250], c: ['old', 40], 'Archive/2020/d': ['old', 1], e: ['Tax', 2] };
  for (const [name, [label, amount]] of Object.entries(files)) await put(`bills/${name}?attributes=${encodeURIComponent(JSON.stringify({ labels: [label], amount }))}`, name);
  await post('patch', { paths: ['bills/Archive'], add: { labels: ['KEEP'] } });
  const search = async typed => {
    await page.getByRole('searchbox').fill(typed);
    await page.keyboard.press('Enter');
  };
  const finds = async (typed, names) => {
    await search(typed);
    await page.locator('#understood').getByText(typed, { exact: true }).waitFor();
    check(`${typed} finds ${names}`, String(await page.locator('.row a').allTextContents()) === names);
  };

  await page.goto(`${address}#/bills`);
  await search('amount>1.000');
  await page.locator('#empty').getByText('could mean 1 or 1000').waitFor();
  await finds('labels="Keep"', 'a');
  await finds('labels=keep', 'a,b');

  const labelAs = async (name, takesExisting) => {
    await row(name).getByRole('checkbox').check();
    await button('Label', '#chosen').click();
    await page.getByRole('textbox', { name: 'Label' }).fill('tax');
    const offer = page.getByLabel('Use the existing spelling “Tax”');
    await offer.waitFor();
    if (!takesExisting) await offer.press('Space');
    await shootAll('spelling');
    await button('Add', '#dialog').press('Enter');
    await said(`” to ${name}`);
    await page.locator('#chosen').waitFor({ state: 'hidden' });
    return String((await (await send('GET', `v1/attributes/bills/${name}`)).json()).labels);
  };
  check('a label gets the spelling that exists', await labelAs('a', true) === 'Keep,Tax');
  check('unless that is declined', await labelAs('b', false) === 'kéep,tax');

  await finds('labels!=keep', 'c,d,e');
  await page.getByLabel('Select all').check();
  await button('Delete', '#chosen').click();
  await page.locator('#dialog').getByText('Not deleted: 1 file in “Archive”, which the search leaves out.').waitFor();
  await shootAll('spared');
  await button('Delete', '#dialog').click();
  await said('Deleted 2 items');
  const left = String(await Promise.all(Object.keys(files).map(name => text(`bills/${name}`))));
  check(`what is kept stays, in any spelling and in a kept folder: ${left}`, left === 'a,b,404,Archive/2020/d,404');
});
