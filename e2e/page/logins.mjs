// What a login or a link leaves behind when it ends: node logins.mjs ADDRESS CHROMIUM [SCREENSHOTS]
// The users ann, who may write to /docs, and bob have the password "correct horse". The file "control" has an
// address, whose /later sets the server's clock 13 hours on, and whose /narrow confines bob to /pictures.
import { check, clickTwice, rowOf, withPage } from './browser.mjs';

await withPage(async ({ address, context, page, row, button, said, put, send, shootAll }) => {
  const asBob = { Authorization: `Basic ${btoa('bob:correct horse')}` }, json = { ...asBob, 'Content-Type': 'application/json' };
  const controlAddress = await (await send('GET', 'v1/files/control', undefined, asBob)).text(), control = what => fetch(controlAddress + what);
  const exists = async path => (await fetch(`${address}v1/files/${path}`, { headers: asBob })).ok;
  const upload = name => page.locator('#file').setInputFiles({ name, mimeType: 'text/plain', buffer: Buffer.from(name) });
  const logIn = async user => {
    await page.locator('#user').fill(user);
    await page.getByLabel('Password').fill('correct horse');
    await button('Log in').click();
  };
  const endSession = async () => {
    await control('/later');
    await page.getByText('Your login has ended').waitFor();
  };
  let questions = 0;
  page.on('dialog', question => { questions++; question.dismiss(); });

  // The same account.
  await page.clock.install();
  await page.goto(`${address}#/guide.md`);
  await logIn('ann');
  await button('Add attributes').click();
  await page.locator('#dialog').getByLabel('Name', { exact: true }).fill('note');
  await page.getByLabel('Value', { exact: true }).fill('typed before');
  await endSession();
  check('the dialog is hidden while nobody is logged in', await page.locator('#dialog').isHidden());
  await logIn('ann');
  await button('Save', '#dialog').click();
  await said('Saved the attributes');
  await page.locator('.attributes').getByText('typed before').waitFor();
  await endSession();
  await page.goto(`${address}#/?open=plan.txt`);
  await page.locator('#panel').getByText('You are not logged in.').waitFor({ state: 'attached' });
  await logIn('ann');
  await page.locator('.preview pre').getByText('A line of the plan.').waitFor();
  await button('Close the details').click();

  // A connection that falls silent.
  const silent = /v1\/(info|files\/stalled)/;
  await page.route(silent, route => route.request().method() === 'HEAD' && route.continue());
  await Promise.all([page.waitForRequest(request => request.method() === 'PUT'), upload('stalled')]);
  await page.clock.fastForward(31_000);
  await page.getByText('Paused until the server is back').waitFor();
  await shootAll('stalled');
  await page.unroute(silent);
  await page.clock.fastForward(11_000);
  await page.getByText('1 file uploaded').waitFor();
  check('a stalled upload pauses, and goes on', await exists('docs/stalled'));

  // Another account.
  await endSession();
  await upload('of-ann');
  await page.getByText('Paused until you log in').waitFor({ state: 'attached' });
  await logIn('bob');
  await row('pictures').waitFor();
  await page.locator('#dialog').getByText('1 file was not uploaded.').waitFor();
  check('another account is told no names', !(await page.locator('#dialog').textContent()).includes('of-ann'));
  await button('Close', '#dialog').click();
  check("one account's uploads are not the next one's", questions === 0 && await page.locator('#uploads').isHidden() && !await exists('of-ann'));

  // Links.
  await put('shared/price.txt', 'the wrong price', asBob);
  await page.goto(`${address}#/shared/price.txt`);
  await clickTwice(button('Share'));
  await page.getByLabel('Expires').selectOption('in an hour');
  await shootAll('share');
  await button('Make link').click();
  const link = await page.getByRole('textbox', { name: 'Link' }).inputValue();
  await shootAll('shared');
  await button('Done').click();
  const links = await (await send('GET', 'v1/shares', undefined, asBob)).json();
  check('one link is made, with the chosen expiry', links.length === 1 && new Date(links[0].expires) - new Date(links[0].made) <= 3600e3);
  await button('Rename').click();
  await page.locator('#dialog').getByText('This ends 1 share link.').waitFor();
  await button('Cancel').click();

  const visitors = await context.browser().newContext(), live = await visitors.newPage(), fixed = await visitors.newPage();
  visitors.setDefaultTimeout(60000);
  await live.goto(link);
  await live.getByText('the wrong price').waitFor();
  const { revision } = await put('shared/price.txt', 'the right price', asBob);
  await live.getByText('the right price').waitFor();
  const { path } = await (await send('POST', 'v1/shares', JSON.stringify({ path: 'shared', at: revision, seconds: 3600 }), json)).json();
  await fixed.clock.install();
  await fixed.goto(new URL(path, address).href);
  await rowOf(fixed)('price.txt').waitFor();
  check('a visitor sees the name of the folder', await fixed.locator('#crumbs').textContent() === 'shared');
  await endSession();
  await fixed.clock.fastForward(15_000);
  for (const visitor of [live, fixed]) {
    await visitor.getByText('This link has expired').waitFor();
    check('a visitor keeps nothing of an expired link', !(await visitor.locator('main').textContent()).includes('price'));
  }

  // Fewer rights.
  await control('/narrow');
  await logIn('bob');
  await row('star.png').waitFor();
  check('a narrowed account keeps nothing on the screen', !(await page.locator('main').textContent()).includes('price'));
});
