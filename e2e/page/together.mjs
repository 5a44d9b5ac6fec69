// Two people with the page open at once, in real browsers against a real server:
//   node together.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { check, eventually, launch, rowOf, shooter } from './browser.mjs';

const [address, executablePath, shots] = process.argv.slice(2);
const directory = mkdtempSync(`${tmpdir()}/stardust-together-`);
const browser = await launch(executablePath);
const troubles = [];
const arrive = async () => {
  const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
  page.setDefaultTimeout(60000);
  page.on('pageerror', error => troubles.push(String(error)));
  await page.goto(`${address}#/docs`);
  await rowOf(page)('guide.md').waitFor();
  return page;
};
const ann = await arrive(), bob = await arrive();
const shoot = shooter(shots, () => bob);
const text = async path => { const answer = await fetch(`${address}v1/files/${path}`); return answer.ok ? answer.text() : answer.status; };
const versions = async path => (await (await fetch(`${address}v1/history/${path}`)).json()).length;
const row = (page, name) => rowOf(page)(name);
const details = (page, name) => page.getByRole('button', { name: `Details of ${name}` }).click();
const upload = (page, name, content) => { writeFileSync(`${directory}/${name}`, content); return page.locator('#file').setInputFiles(`${directory}/${name}`); };
const confirm = (page, action) => page.locator('dialog').getByRole('button', { name: action }).click();
const ask = async (page, name, action) => { await details(page, name); await page.locator('#panel').getByRole('button', { name: action }).click(); await page.locator('dialog[open]').waitFor(); };
const rename = async (page, name) => { await page.getByRole('textbox', { name: 'Rename' }).fill(name); await confirm(page, 'Rename'); };

try {
  // What one does, the other sees.
  await upload(ann, 'list.txt', 'bread');
  await row(bob, 'list.txt').waitFor();
  check('what one uploads appears at the other', true);
  await ask(ann, 'list.txt', 'Rename');
  await rename(ann, 'shopping.txt');
  await row(bob, 'shopping.txt').waitFor();
  check('a new name, too', await row(bob, 'list.txt').count() === 0);
  await ask(bob, 'shopping.txt', 'Delete');
  await confirm(bob, 'Delete');
  await row(ann, 'shopping.txt').waitFor({ state: 'detached' });
  check('what one deletes goes at the other', true);

  // Both edit a file: each read it, and sends it back.
  await details(bob, 'plan.txt');
  await bob.locator('.preview pre', { hasText: 'A line of the plan.' }).waitFor();
  await upload(ann, 'plan.txt', "Ann's plan.");
  await bob.locator('#panel').getByText('It was changed').waitFor();
  check('who has a file open is told that it has changed', (await bob.locator('.preview pre').textContent()).includes('A line'));
  await shoot('changed-light');
  await bob.locator('#panel').getByRole('button', { name: 'Show' }).click();
  await bob.locator('.preview pre', { hasText: "Ann's plan." }).waitFor();
  await eventually('and sees how it is now', async () => await bob.locator('.versions li').count() === 2);
  await upload(bob, 'plan.txt', "Bob's plan.");
  await bob.locator('#uploads').getByText('the one before is among its versions').waitFor();
  check('who replaces a file is told', await text('docs/plan.txt') === "Bob's plan.");
  check('nothing is lost', await versions('docs/plan.txt') === 3);
  await upload(bob, 'long.txt', 'x'.repeat(9 << 20));
  await bob.getByText('✓ docs/long.txt').waitFor();
  check('a new file replaces nothing', await bob.locator('#uploads').getByText('among its versions').count() === 1);
  await upload(ann, 'long.txt', 'y'.repeat(9 << 20));
  await ann.locator('#uploads').getByText('the one before is among its versions').nth(1).waitFor();
  check('a long file that is replaced is told as well', await versions('docs/long.txt') === 2);

  // Both rename a file.
  await ask(ann, 'plan.txt', 'Rename');
  await ask(bob, 'plan.txt', 'Rename');
  await rename(ann, 'plan-a.txt');
  await row(bob, 'plan-a.txt').waitFor();
  await rename(bob, 'plan-b.txt');
  await eventually('the second is told', async () => (await bob.locator('#dialog').textContent()).includes('“plan.txt” was renamed to “plan-a.txt”'));
  await confirm(bob, 'Cancel');
  check('the first name holds, with the content', await text('docs/plan-a.txt') === "Bob's plan." && await text('docs/plan-b.txt') === 404);
  await bob.locator('#panel').getByText('It is /docs/plan-a.txt now').waitFor();
  await bob.locator('#panel').getByRole('button', { name: 'Show' }).click();
  await bob.getByRole('heading', { name: 'plan-a.txt' }).waitFor();
  check('and finds the file under it', true);
  await ask(ann, 'plan-a.txt', 'Delete');
  await confirm(ann, 'Delete');
  await bob.locator('#panel').getByText('It was deleted').waitFor();
  check('who has a file open is told that it was deleted', true);

  // The directory that one looks at.
  await ann.getByRole('link', { name: 'Home' }).click();
  await row(ann, 'docs').waitFor();
  await ask(ann, 'docs', 'Rename');
  await rename(ann, 'papers');
  await bob.getByText('This folder is /papers now').waitFor();
  await row(bob, 'guide.md').waitFor();
  check('who looks at a directory that is renamed goes with it', (await bob.title()).startsWith('papers'));
  await ask(ann, 'papers', 'Delete');
  await confirm(ann, 'Delete');
  await bob.getByText('This folder was deleted').waitFor();
  await shoot('deleted-light');
  await bob.getByRole('button', { name: 'Restore' }).click();
  await confirm(bob, 'Restore');
  await row(bob, 'guide.md').waitFor();
  check('who looks at a directory that is deleted is told, and can bring it back', (await text('papers/guide.md')).includes('second'));
  check(`no error: ${troubles.join('; ')}`, troubles.length === 0);
} catch (error) {
  console.log(`${error.stack}\n${troubles.join('\n')}`);
  await shoot('failed-together');
  process.exitCode = 1;
} finally {
  await browser.close();
  rmSync(directory, { recursive: true });
}
