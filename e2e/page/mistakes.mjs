// What a person mistypes is named or refused, and equal names are no dead end: node mistakes.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';

await withPage(async ({ address, page, row, button, said, put, send, text, shoot }) => {
  const putWith = (path, attributes) => put(`${path}?attributes=${encodeURIComponent(JSON.stringify(attributes))}`, path);
  const stored = async path => (await send('GET', `v1/attributes/${path}`)).json();
  const namesIn = async folder => (await (await send('GET', `v1/search/${folder}?kind=file`)).json()).found.map(({ record }) => record.name).sort().join();
  const cafe = 'trips/Café.txt'.normalize('NFD');
  await putWith(cafe, { labels: ['Zürich'.normalize('NFD'), 'a, b', 2024], total: 900, rates: [1] });
  for (const album of ['Oslo', 'Rome']) await putWith(`trips/${album}/IMG.txt`, { labels: ['keep'] });
  await send('PUT', 'v1/directories/trips/out');

  const search = async (typed, total) => {
    await page.getByRole('searchbox').fill(typed);
    await page.keyboard.press('Enter');
    await page.locator('#understood').getByText(typed, { exact: true }).waitFor();
    await page.locator('#totals').getByText(`${total} found`, { exact: true }).waitFor();
  };
  const chooseForAll = async action => {
    await page.getByLabel('Select all').check();
    await button(action, '#chosen').click();
    await page.locator('dialog[open]').waitFor();
  };

  await page.goto(`${address}#/trips`);
  for (const [typed, total, warning] of [
    ['labels!=kepe', 3, 'No file here has the label kepe.'], ['lables!=keep', 3, 'No file here has the attribute lables.'],
    ['total!=90', 3, 'No file here has total=90.'], ['labels!=to do', 3, 'No file here has the label to do.'],
    ['labels!=keep', 1, ''], ['labels!=Zürich', 2, ''], ['cafe', 1, ''],
  ]) {
    await search(typed, total);
    await chooseForAll('Delete');
    for (const where of ['#understood', '#dialog']) {
      check(`${typed}: ${where} warns “${warning}”`, String(await page.locator(`${where} .bad`).allTextContents()) === warning);
    }
    if (typed === 'labels!=kepe') await shoot('warning');
    await button('Cancel', '#dialog').click();
  }

  const collect = async (action, outcome) => {
    await chooseForAll(action);
    await button('out', '#dialog').click();
    await button(`${action} here`, '#dialog').click();
    await said(outcome);
    check(`${action} gives each result a free name`, await namesIn('trips/out') === 'IMG (2).txt,IMG.txt');
    check('and its own content', await text('trips/out/IMG.txt') !== await text('trips/out/IMG (2).txt'));
  };
  await search('labels=keep', 2);
  await collect('Move', 'Moved 2 items');
  await button('Undo', '#status').click();
  await said('Undone');
  await row('IMG.txt').getByText('in Rome').waitFor();
  check('an undo brings the names back', await namesIn('trips/Rome') === 'IMG.txt' && await namesIn('trips/Oslo') === 'IMG.txt');
  await collect('Copy', 'Copied 2 items');

  const input = page.getByRole('textbox', { name: 'Label' });
  const labelsAre = wanted => eventually(`the labels are ${wanted}`, async () => JSON.stringify((await stored(cafe)).labels).normalize() === wanted);
  await search('cafe', 1);
  await chooseForAll('Label');
  await input.fill(' , ');
  await page.keyboard.press('Enter');
  await page.locator('#dialog').getByText('Type a label.').waitFor();
  await input.fill('home, car、家, “Smith, J.”');
  await page.keyboard.press('Enter');
  await said('Added “home” and “car” and “家” and “Smith, J.” to');
  await labelsAre('["Zürich","a, b",2024,"home","car","家","Smith, J."]');
  await chooseForAll('Label');
  await button('a, b 1', '#dialog').click();
  await page.keyboard.type(', 2024, Zürich, car');
  await button('Remove', '#dialog').press('Enter');
  await labelsAre('["home","家","Smith, J."]');

  await page.goto(`${address}#/${cafe}`);
  const refuses = async advice => {
    await button('Save', '#dialog').press('Enter');
    await page.locator('#dialog').getByRole('alert').getByText(advice).waitFor();
    await button('Cancel', '#dialog').click();
  };
  await button('Edit attributes').click();
  await page.getByLabel('Value of total').fill('1.250');
  await refuses('“total”: 1.250 could mean 1.25 or 1250.');
  await button('Edit attributes').click();
  await page.getByLabel('Value of rates').fill('2; -1.375');
  await refuses('“rates”: -1.375 could mean -1.3750 or -1375.');
  await button('Edit attributes').click();
  await page.locator('#dialog').getByLabel('Name', { exact: true }).last().fill('fee');
  await page.getByLabel('Value', { exact: true }).fill('12.000');
  await refuses('“fee”: 12.000 could mean 12 or 12000.');
  await button('Edit attributes').click();
  await page.getByLabel('Value of total').fill('1.3750');
  await page.getByLabel('Value of rates').fill('0.125; 1.250,50');
  await button('Save', '#dialog').press('Enter');
  await said('Saved the attributes');
  const { total, rates, fee } = await stored(cafe);
  check('clear numbers are stored', total === 1.375 && String(rates) === '1,0.125,1250.5' && fee === undefined);
}, { locale: 'de-DE' });
