// Logs in to a server without accounts, in a real browser:
//   node token.mjs ADDRESS CHROMIUM [SCREENSHOTS]
import { check, withPage } from './browser.mjs';

const token = 'the-token-of-this-test';

await withPage(async ({ address, context, page, shoot, row, button }) => {
  await page.goto(`${address}?token=outdated`);
  await page.getByLabel('Token').fill('wrong');
  check('a stranger is asked for the token, and for no name', await page.getByLabel('Name', { exact: true }).isHidden());
  await button('Log in').click();
  await page.getByText("That is not this server's token").waitFor();
  await shoot('token');
  await page.getByLabel('Token').fill(token);
  await button('Log in').click();
  await row('docs').waitFor();

  await context.clearCookies();
  await page.goto(`${address}?token=${token}`);
  await row('docs').waitFor();
  check('the login address gives full access', await button('Upload').isVisible());
  check('the address bar does not keep the token', !page.url().includes(token));
});
