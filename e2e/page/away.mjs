// Ten tabs, and a server or a login that is lost. The user ann has the password "correct horse":
// node away.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, rowOf, withPage } from './browser.mjs';
import { relay } from './relay.mjs';

await withPage(async ({ address, context, page, button, put, shoot }) => {
  const server = await relay(address), tabs = [page];
  const write = name => put(name, 'x', { Authorization: `Basic ${btoa('ann:correct horse')}` });
  const everywhere = async (what, locate) => { for (const tab of tabs) await locate(tab).waitFor(); check(what, true); };
  const upload = name => page.locator('#file').setInputFiles([8 << 20, 1, 2, 3, 4].map(size => ({ name: `z-${name}-${size}`, mimeType: 'text/plain', buffer: Buffer.alloc(size) })));
  const everyUpload = async what => {
    await page.getByText('5 files uploaded').waitFor();
    check(what, await page.locator('#uploads .failed').count() === 0);
    await button('Close the list of uploads').click();
  };
  const logIn = async () => {
    await page.getByLabel('Name', { exact: true }).fill('ann');
    await page.getByLabel('Password').fill('correct horse');
    await button('Log in').click();
    await rowOf(page)('docs').waitFor();
  };

  await page.goto(server.address);
  await logIn();
  while (tabs.length < 10) {
    tabs.push(await context.newPage());
    await tabs.at(-1).goto(server.address);
  }
  await everywhere('ten tabs load', tab => rowOf(tab)('docs'));
  await write('a-first');
  await everywhere('all of them are live', tab => rowOf(tab)('a-first'));
  for (const tab of tabs.splice(2)) await tab.close();

  tabs.push(await context.newPage());
  await tabs[2].addInitScript(() => { delete window.SharedWorker; });
  await tabs[2].goto(server.address);
  await write('a-second');
  await everywhere('so is a tab in a browser without shared workers', tab => rowOf(tab)('a-second'));

  server.stop();
  await everywhere('a lost server is told', tab => tab.getByText('The server cannot be reached, so'));
  await upload('outage');
  await page.getByText('Paused until the server is back').waitFor();
  await shoot('offline');
  await write('a-missed');
  server.start();
  await everywhere('what was missed shows when it is back', tab => rowOf(tab)('a-missed'));
  check('and the warning goes', await page.locator('#offline').isHidden());
  await everyUpload('uploads go on after an outage');

  await button('New folder').click();
  await context.request.delete(`${server.address}v1/session`);
  await everywhere('a lost login is told', tab => tab.getByText('Your login has ended'));
  await upload('login');
  await page.getByText('Paused until you log in').waitFor({ state: 'attached' });
  await logIn();
  await button('Cancel', '#dialog').click();
  await everyUpload('uploads go on after a new login');
  await write('a-third');
  await everywhere('one login brings all tabs back to life', tab => rowOf(tab)('a-third'));
  server.stop();
});
