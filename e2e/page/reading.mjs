// Files as other programs save them, and uploads over files: node reading.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, eventually, withPage } from './browser.mjs';

// Each has a name, a text, and its cells, with | between them and / between the rows.
const tables = [
  ['decimal commas', 'Gewicht, kg;Preis, EUR\r\n1,5;1,99\r\n2,5;2,99\r\n', 'Gewicht, kg|Preis, EUR/1,5|1,99/2,5|2,99'],
  ['no heading', '1,5;1,99\n2,5;2,99\n', '1,5|1,99/2,5|2,99'],
  ['rows without their last cells', '1,5;1,99;new\n2,5;2,99\n3,5;3,99\n', '1,5|1,99|new/2,5|2,99/3,5|3,99'],
  ['tabs', '1,5\t1,99\n2,5\t2,99\n', '1,5|1,99/2,5|2,99'],
  ['a title', 'Preise, 2026;\na;b\n1,5;1,99\n2,5;2,99\n', 'Preise, 2026/a|b/1,5|1,99/2,5|2,99'],
  ['a declared separator', 'sep=,\r\na;b,c\r\n1;2,3\r\n', 'a;b|c/1;2|3'],
  ['a quoted one', '\ufeff"sep=:"\na:b\n', 'a|b'],
  ['semicolons in cells', 'id,tags\n1,a;b\n2,c;d\n', 'id|tags/1|a;b/2|c;d'],
  ['semicolons in quotes', '1,"a;b"\n2,"c;d"\n', '1|a;b/2|c;d'],
  ['quoted decimal commas', 'a,b\n"1,5","1,99"\n', 'a|b/1,5|1,99'],
  ['spaces after commas', 'a, b\n1, "x, y"\n', 'a|b/1|x, y'],
  ['empty rows and columns', ';;\na;b;\n;;\n1;2;\n\x1a', 'a|b/1|2'],
  ['mixed ends of lines', 'a,b\r\n1,2\n3,4\r5,6', 'a|b/1|2/3|4/5|6'],
];

// Each has an encoding, cells as above, and the bytes of those with semicolons.
const encoded = [
  ['Western (Macintosh)', 'Name|Größe/Müller|Köln/Jäger|Zürich', '4e616d653b47729aa7650a4d9f6c6c65723b4b9a6c6e0a4a8a6765723b5a9f72696368'],
  ['Cyrillic (Windows-1251)', 'Имя|Город/Иван|Москва', 'c8ecff3bc3eef0eee40ac8e2e0ed3bcceef1eae2e0'],
  ['Japanese (Shift_JIS)', '名前|住所/山田|東京都', '96bc914f3b8f5a8f8a0a8e5293633b938c8b9e9373'],
  ['Western (Windows-1252)', 'Name|Straße/Müller|Köln/Søren|Århus/José|12 €', '4e616d653b53747261df650a4dfc6c6c65723b4bf66c6e0a53f872656e3bc5726875730a4a6f73e93b31322080'],
];

const filler = 'A paragraph.\n\n'.repeat(60);

await withPage(async ({ address, page, button, put, shoot, shootAll }) => {
  const show = async (name, content) => {
    await put(`read/${name}`, content);
    await page.goto(`${address}#/read/${name}`);
    await page.locator('#panel').getByRole('heading', { name, exact: true }).waitFor();
    await page.locator('.preview :is(.table, .markdown)').waitFor();
  };
  const cells = () => page.locator('.table tr').evaluateAll(rows => rows.map(row => [...row.cells].map(cell => cell.textContent).join('|').replace(/\|+$/, '')).join('/'));

  // The browser has cached the shorter version by the second time.
  for (const text of ['old', 'a longer version']) {
    await put('read/grows.txt', text);
    await page.goto(`${address}#/read/grows.txt`);
    await page.reload();
    await eventually(`the preview shows all of "${text}"`, async () => (await page.locator('.preview pre').textContent()).includes(text));
  }

  // CSV.
  for (const [i, [name, text, want]] of tables.entries()) {
    await show(`${i}.csv`, text);
    check(`${name}: ${await cells()}`, await cells() === want);
  }
  check('Unicode is no guess', await page.getByLabel('Encoding').count() === 0);
  await show('commas.tsv', 'a,b\n1,2\n');
  check('a TSV file without tabs is divided too', await cells() === 'a|b/1|2');
  await show('open.csv', 'a,b\n1,"two\n3,4\n');
  await page.getByText('A quotation mark is out of place').waitFor();

  // Encodings.
  const prices = price => Buffer.from(`Item;Price\nTea;£${price}`, 'latin1'), menu = page.getByLabel('Encoding');
  await put('read/prices.csv', prices(1));
  await show('prices.csv', prices(2));
  check('an encoding is asked for, and not guessed', await cells() === 'Item|Price/Tea|\ufffd2' && await menu.locator('option').first().textContent() === 'Western (Windows-1252)');
  await shootAll('encoding');
  for (const [i, [name, want, hex]] of encoded.entries()) {
    await show(`encoded${i}.csv`, Buffer.from(hex, 'hex'));
    await menu.selectOption(name);
    await eventually(`${name} is read`, async () => await cells() === want);
  }
  await page.goto(`${address}#/read/prices.csv`);
  await page.reload();
  await button('Large view').click();
  await page.locator('#wide').getByText('£2').waitFor();
  await page.keyboard.press('Escape');
  await button('Diff').click();
  await page.locator('.diff ins').getByText('Tea;£2').waitFor();
  await shootAll('diff-encoding');
  check('the choice lasts, also in the large view and in a comparison', true);

  // A long file, whose name has no known ending.
  const lines = Array.from({ length: 3000 }, (_, i) => `line ${i}`);
  for (const version of [lines, lines.with(1, 'early').with(2998, 'late')]) await put('read/LONG', version.join('\n'));
  await page.goto(`${address}#/read/LONG`);
  await page.locator('#panel').getByRole('heading', { name: 'LONG' }).waitFor();
  await button('Diff').click();
  await page.locator('.diff ins').first().waitFor();
  check('two changed lines of 3,000 are two', String(await page.locator('.diff :is(del, ins)').allTextContents()) === 'line 1,early,line 2998,late');
  for (const text of ['a\nb\n', 'a\r\nb\r\n']) await put('read/ends.txt', text);
  await page.goto(`${address}#/read/ends.txt`);
  await page.locator('#panel').getByRole('heading', { name: 'ends.txt' }).waitFor();
  await button('Diff').click();
  await eventually('changed ends of lines are named', () => page.locator('#wide').getByText('One version ends its lines with CR LF').isVisible());

  // Markdown.
  const markdown = page.locator('#panel .markdown');
  const headings = () => markdown.locator('h1, h2').allTextContents();
  await show('yaml.md', '---\r\ntitle: A post\r\ntags: [a, b]\r\n---\r\n# Text\r\n');
  check('front matter is set apart', String(await headings()) === 'Text' && await markdown.locator('.front-matter').textContent() === 'title: A post\ntags: [a, b]');
  await show('toml.md', '+++\ntitle = "A post"\n+++\nText\n');
  check('also in TOML', await markdown.locator('.front-matter').textContent() === 'title = "A post"');
  await show('rule.md', '---\nA heading\n---\nText\n');
  check('a rule at the top is none', String(await headings()) === 'A heading' && await markdown.locator('hr').count() === 1);

  await show('tasks.md', '---\ntitle: Tasks\n---\n- [x] done\n- [ ] *open*\n  1. [X] nested\n- \\[x] escaped\n- [x](tasks.md) a link\n\n[x] no item\n');
  const boxes = await markdown.getByRole('checkbox').evaluateAll(all => all.map(box => box.checked && box.disabled));
  check(`tasks have boxes: ${boxes}`, String(boxes) === 'true,false,true' && await markdown.locator('li').first().textContent() === 'done');
  await shoot('tasks');

  const atTop = async heading => Math.abs((await heading.boundingBox()).y - (await markdown.boundingBox()).y) < 5;
  await show('anchors.md', `[first](#größe--co) [second](anchors.md#Größe--co-1)\n\n${filler}## Größe & \`Co.\`\n\n${filler}## Größe & Co\n\n[up](#)\n\n${filler}`);
  const before = page.url();
  for (const [i, name] of ['first', 'second'].entries()) {
    await markdown.getByRole('link', { name }).click();
    check(`an anchor leads to the ${name} heading of its name`, await atTop(markdown.locator('h2').nth(i)) && page.url() === before);
  }
  await markdown.getByRole('link', { name: 'up' }).click();
  check('an empty one leads to the top', await markdown.evaluate(element => element.scrollTop) === 0);
  await show('from.md', '[there](anchors.md#größe--co)');
  await markdown.getByRole('link', { name: 'there' }).click();
  await eventually('an anchor leads into another file', () => atTop(markdown.locator('h2').first()));

  // An upload over a file, among many others.
  await put('over/offer.txt', 'old');
  await page.goto(`${address}#/over`);
  await page.getByRole('link', { name: 'offer.txt' }).waitFor();
  const names = ['offer.txt', ...Array.from({ length: 30 }, (_, i) => `${i}.txt`)];
  await page.locator('#file').setInputFiles(names.map(name => ({ name, mimeType: 'text/plain', buffer: Buffer.from('new') })));
  await page.getByText(/31 files uploaded.* 1 file replaced/).waitFor();
  await shoot('replaced');
  await page.getByRole('link', { name: 'The versions of over/offer.txt' }).click();
  await eventually('an upload leads to what it replaced', async () => await page.locator('.versions li').count() === 2);
  await button('Close the list of uploads').click();
});
