// Drives the page of a server with users in a real browser:
//   node people.mjs ADDRESS CHROMIUM LINK-TO-A-FILE LINK-TO-A-DIRECTORY [SCREENSHOTS]
// The users ann, bob, who may write to /docs, and guest, who may read it, have the password "correct horse".
import { check, eventually, inChromium, launch, rowOf, shooter } from './browser.mjs';

const [address, executablePath, file, directory, shots] = process.argv.slice(2);
const browser = await launch(executablePath);
let page;
const fresh = async where => {
  page = await (await browser.newContext({ viewport: { width: 1100, height: 760 } })).newPage();
  if (inChromium(page)) await page.context().grantPermissions(['clipboard-read', 'clipboard-write']); // Firefox has a preference instead
  page.setDefaultTimeout(60000);
  await page.goto(where);
};
const row = name => rowOf(page)(name);
const shoot = shooter(shots, () => page);
const logIn = async (user, password) => {
  await page.getByLabel('Name', { exact: true }).fill(user);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).click();
};

try {
  await fresh(address);
  await page.getByRole('button', { name: 'Log in' }).waitFor();
  check('nothing is shown to a stranger', await page.locator('.row').count() === 0);
  await shoot('login');
  await logIn('ann', 'wrong password');
  await page.getByText('wrong user name or password').waitFor();
  check('a wrong password is told', true);
  await logIn('ann ', 'correct horse'); // a pasted name may end in a space
  await row('docs').waitFor();
  check('ann is in', await page.getByRole('button', { name: 'Upload', exact: true }).isVisible());
  await row('readme.txt').getByRole('button').click();
  check('the page says who is logged in', await page.locator('#who span').textContent() === 'ann');
  const button = name => page.getByRole('button', { name, exact: true }), offered = () => page.getByRole('textbox', { name: 'Link' }).inputValue();
  const clipboard = () => page.evaluate(() => navigator.clipboard.readText()), works = async link => (await fetch(`${link}v1/files/`)).ok;
  await button('Share').click();
  await page.getByLabel('Expires').selectOption('in an hour');
  await button('Make link').click();
  const shown = await offered();
  await page.keyboard.press('Control+c');
  check('Ctrl+C copies all of it', await clipboard() === shown);
  await page.evaluate(() => navigator.clipboard.writeText(''));
  await page.keyboard.press('Enter');
  await button('Copied').waitFor();
  check('so does Enter, which leaves the link on the screen', await clipboard() === shown && await offered() === shown);
  await page.evaluate(() => navigator.clipboard.writeText(''));
  await button('Copied').click();
  await eventually('and so does the button', async () => await clipboard() === shown);
  const link = await clipboard();
  await shoot('share');
  await button('Done').click();
  check('a link is made on the page, and copied', (await (await fetch(`${link}v1/files/`)).text()) === 'Hello.\n');
  const [made] = await (await page.request.get(`${address}v1/shares`)).json().then(all => all.filter(one => one.maker === 'ann'));
  check('it expires as was chosen', Math.abs(new Date(made.expires) - new Date(made.made) - 3600e3) < 2000);
  await button('Share').click();
  await page.getByRole('listitem').filter({ hasText: 'by ann' }).waitFor();
  await button('Cancel').click();
  const all = await (await page.request.get(`${address}v1/shares`)).json();
  check('the other links to it are listed, and Cancel makes none', all.filter(one => one.maker === 'ann').length === 1 && await works(link));
  const visitor = await (await browser.newContext()).newPage();
  await visitor.goto(link);
  await visitor.getByText('Hello.').waitFor();
  await button('Links').click();
  await page.getByRole('listitem').filter({ hasText: 'by ann' }).getByRole('button', { name: 'Revoke' }).click();
  await page.getByRole('heading', { name: 'Revoke the link to /readme.txt?' }).waitFor();
  check('a link is not revoked before the answer', await works(link));
  await button('Revoke').click();
  await visitor.getByText('This link has expired or was revoked').waitFor();
  await visitor.reload();
  check('a revoked link says so, on a page', await visitor.locator('main p').textContent() === 'This link is wrong, has expired or was revoked, or what it showed is gone.');
  await button('Done').click();
  await page.request.put(`${address}v1/files/outside/moved.txt`, { data: 'moved' });
  await page.request.post(`${address}v1/move`, { data: { from: 'outside', to: 'docs/inside' } });
  await page.reload();
  await row('docs').waitFor();
  check('a reload keeps her in', true);
  await page.getByRole('button', { name: 'Log out' }).click();
  await page.getByRole('button', { name: 'Log in' }).waitFor();
  check('she is out again', true);
  await logIn('bob', 'correct horse');
  await row('inside').getByRole('link').click();
  await row('moved.txt').getByRole('link').click();
  await page.locator('.versions li', { hasText: 'by ann' }).waitFor();
  check('a file whose folder was moved into the root has its version, and its author', true);
  await page.locator('#panel').getByRole('button', { name: 'Delete' }).click();
  await page.locator('#dialog').getByRole('button', { name: 'Delete' }).click();
  await row('moved.txt').waitFor({ state: 'detached' });
  await button('History').click();
  await page.locator('#when', { hasText: 'by bob' }).waitFor();
  await page.locator('#status').getByRole('button', { name: 'Undo' }).click();
  await row('moved.txt').waitFor();
  check('its deletion has an author, and is undone', true);
  await button('Log out').click();
  await logIn('guest', 'correct horse');
  await row('guide.md').waitFor();
  check('a guest sees a directory as everything, and cannot upload', await page.getByRole('button', { name: 'Upload', exact: true }).isHidden());
  await row('guide.md').getByRole('link').click();
  await page.getByText('Compared with every other file').waitFor();
  check("a guest sees a file's chunks", await page.locator('.chunks rect').count() === 1);

  await fresh(directory);
  await row('guide.md').getByRole('link').click();
  check('a link to a directory shows it at its revision', (await page.locator('.preview .markdown').textContent()).includes('first'));
  check('a link cannot change anything', await page.getByRole('button', { name: 'Delete' }).count() === 0);
  check('a link offers no history', await button('History').count() === 0 && await page.getByRole('heading', { name: 'Versions' }).count() === 0);
  await fresh(file);
  await page.locator('.preview pre').waitFor();
  check('a link to a file shows it alone', (await page.getByRole('heading', { name: 'readme.txt' }).count()) === 1);
  await shoot('shared-file');
} catch (error) {
  console.log(error.stack);
  await shoot('failed');
  process.exitCode = 1;
} finally {
  await browser.close();
}
