// Reads the site of "make site" in Chromium. The arguments are its directory, Chromium, and optionally a directory for screenshots.
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join } from 'node:path';
import { check, launch, shooter } from './browser.mjs';

const [directory, chromium, shots] = process.argv.slice(2);
const types = { '.html': 'text/html', '.css': 'text/css', '.js': 'text/javascript', '.svg': 'image/svg+xml' };
const troubles = [];

const server = createServer(async (request, response) => {
  const { pathname } = new URL(request.url, 'http://localhost');
  try {
    const content = await readFile(join(directory, pathname));
    response.writeHead(200, { 'Content-Type': types[extname(pathname)] ?? 'application/octet-stream' }).end(content);
  } catch {
    if (pathname !== '/favicon.ico') troubles.push(`${pathname} is missing`);
    response.writeHead(404).end();
  }
});
await once(server.listen(0, '127.0.0.1'), 'listening');
const origin = `http://127.0.0.1:${server.address().port}`;

const browser = await launch(chromium);
try {
  const page = await browser.newPage({ viewport: { width: 1400, height: 900 } });
  const shoot = shooter(shots, () => page);
  const follow = name => page.locator('article').getByRole('link', { name, exact: true }).first().click();
  page.setDefaultTimeout(60000);
  page.on('pageerror', error => troubles.push(String(error)));
  await page.route(url => url.origin !== origin, route => {
    troubles.push(`${route.request().url()} is on another host`);
    return route.abort();
  });

  await page.goto(`${origin}/index.html`);
  await shoot('front');
  await follow('Python');
  await page.getByRole('heading', { name: 'Undo a mistake' }).waitFor();
  await shoot('tutorial');

  await page.getByRole('button', { name: 'Search' }).first().click();
  await page.getByRole('combobox').fill('sweep expired');
  const result = page.locator('a[href*="files-that-expire"]').first();
  await result.waitFor();
  await shoot('search');
  await result.click();
  await page.getByRole('cell', { name: '"$gte": "2026-05-01", "$lt"' }).waitFor();

  await page.goto(`${origin}/docs/python.html`);
  await follow('the API reference');
  const find = page.locator('[id="Database.find"]');
  await find.getByText('The largest number of matches').waitFor(); // Database inherits this call from a private class
  await find.scrollIntoViewIfNeeded();
  await shoot('python');

  await page.goto(`${origin}/docs/node.html`);
  await follow('the API reference');
  await page.getByRole('link', { name: 'Transaction', exact: true }).first().click();
  await page.getByText('Stores a file whose content the database already has').waitFor();
  await shoot('node');

  check(`the site needs nothing that it lacks ${troubles.join('; ')}`, troubles.length === 0);
} finally {
  await browser.close();
  server.close();
}
