// What the scripts here share: a real browser, and words for promises.
import { mkdirSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { chromium } from 'playwright-core';

const switches = ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'];
const firefoxUserPrefs = { 'dom.events.testing.asyncClipboard': true }; // scripts may read the clipboard

// The page drops input that comes faster than a person can react, and a script is that fast. So each event of a script seems to
// come window.pause milliseconds late. A test of that gate sets another pause.
function pauseBeforeEvents() {
  window.pause = 1000;
  Object.defineProperty(Event.prototype, 'timeStamp', { get: () => performance.now() + window.pause });
}

// Firefox has an older Playwright of its own. The latest sends emulation.setMediaFeaturesOverride for each context, whatever
// its options, and Firefox ESR 153 does not know that command.
async function launchFirefox(executablePath) {
  const { firefox } = await import('playwright-for-firefox');
  return firefox.launch({ executablePath, channel: 'moz-firefox', firefoxUserPrefs });
}

export async function launch(executablePath) {
  const isFirefox = /firefox[^/]*$/.test(executablePath);
  const browser = await (isFirefox ? launchFirefox(executablePath) : chromium.launch({ executablePath, args: switches }));
  const newContext = browser.newContext.bind(browser);
  browser.newContext = async options => {
    const context = await newContext(options);
    await context.addInitScript(pauseBeforeEvents);
    return context;
  };
  return browser;
}

/** Reports whether a page is in Chromium, for a step that Firefox cannot take. */
export const inChromium = page => page.context().browser().browserType() === chromium;

export const check = (promise, holds) => { if (!holds) throw new Error(`not so: ${promise}`); console.log(`ok ${promise}`); };

// eventually is check of what a server or page is still busy with.
export const eventually = async (promise, holds) => {
  for (const end = Date.now() + 20000; !(await holds()) && Date.now() < end;) await new Promise(resolve => setTimeout(resolve, 20));
  check(promise, await holds());
};

export const rowOf = page => name => page.locator('.row', { has: page.getByRole('link', { name, exact: true }) });

/** Is locator.dblclick(). Firefox takes that for two single clicks, so there the second one is an event of this script's making. */
export async function clickTwice(locator) {
  const page = locator.page();
  if (inChromium(page)) return locator.dblclick();
  await locator.hover();
  const { x, y, width, height } = await locator.boundingBox(), middle = [x + width / 2, y + height / 2];
  await page.mouse.click(...middle);
  return page.evaluate(middle => { document.elementFromPoint(...middle).dispatchEvent(new MouseEvent('click', { detail: 2, bubbles: true, cancelable: true })); }, middle);
}

/** Uploads a folder of text files. A script cannot choose a folder in Firefox, so there the page gets the files of such a choice. */
export function chooseFolder(page, folder) {
  const input = page.locator('#folder-files');
  if (inChromium(page)) return input.setInputFiles(folder);
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter(entry => entry.isFile()).map(({ parentPath, name }) => {
    const path = join(parentPath, name);
    return { name, path: relative(dirname(folder), path), text: readFileSync(path, 'utf8') };
  });
  return input.evaluate((input, files) => {
    const chosen = new DataTransfer();
    for (const { name, path, text } of files) chosen.items.add(Object.defineProperty(new File([text], name), 'webkitRelativePath', { value: path }));
    input.files = chosen.files;
    input.dispatchEvent(new Event('change'));
  }, files);
}

/** Returns a route's handler that changes a number in the address. Firefox does not follow route.continue({ url }). */
export const withParameter = (name, value) => async route => {
  const url = route.request().url().replace(new RegExp(`${name}=\\d+`), `${name}=${value}`);
  await route.fulfill({ response: await route.fetch({ url }) });
};

export const shooter = (directory, page) => async name => {
  if (!directory) return;
  mkdirSync(directory, { recursive: true });
  await page().screenshot({ path: `${directory}/${name}.png` });
};

/** Runs a script's steps with a page in a new browser, and fails the process if they do, or if the page throws. */
export async function withPage(steps, contextOptions = {}) {
  const [address, executablePath, shots] = process.argv.slice(2), troubles = [];
  const browser = await launch(executablePath), context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ...contextOptions });
  context.setDefaultTimeout(60000);
  context.on('weberror', error => troubles.push(String(error.error())));
  const page = await context.newPage(), shoot = shooter(shots, () => page);
  const send = async (method, path, body, headers) => {
    const answer = await fetch(address + path, { method, body, headers });
    if (!answer.ok) throw new Error(`${method} ${path}: ${await answer.text()}`);
    return answer;
  };
  /** Takes a picture on a desktop and on a phone, in light and dark. */
  const shootAll = async name => {
    if (!shots) return;
    const before = page.viewportSize();
    for (const [device, width] of [['phone', 390], ['desktop', 1280]]) {
      await page.setViewportSize({ width, height: 800 });
      for (const colorScheme of ['dark', 'light']) {
        await page.emulateMedia({ colorScheme });
        await shoot(`${name}-${device}-${colorScheme}`);
      }
    }
    await page.setViewportSize(before);
  };
  try {
    await steps({
      address, context, page, shoot, shootAll, send, row: rowOf(page),
      button: (name, within = 'body') => page.locator(within).getByRole('button', { name, exact: true }),
      said: text => page.locator('#status').getByText(text).waitFor(),
      put: async (path, body, headers) => (await send('PUT', `v1/files/${path}`, body, headers)).json(),
      post: (route, body) => send('POST', `v1/${route}`, JSON.stringify(body), { 'Content-Type': 'application/json' }),
      text: async path => { const answer = await fetch(`${address}v1/files/${path}`); return answer.ok ? answer.text() : answer.status; },
    });
    check(`no error: ${troubles.join('; ')}`, troubles.length === 0);
  } catch (error) {
    console.log(`${error.stack}\n${troubles.join('\n')}`);
    await shoot('failed');
    process.exitCode = 1;
  } finally {
    await browser.close();
  }
}

/**
 * Returns a function that double-clicks a control, and fails unless one click gets through the page's gate. The page's clock stands
 * still, so the later clicks come 100, 300 and 500 ms after the first, and still after all that the first has caused.
 */
export async function doubleClicker(page) {
  await page.addInitScript(() => {
    performance.now = () => 0;
    document.addEventListener('click', event => {
      if (event.detail > 0 && event.target.closest('button, a, .row')) window.clicks++;
      if (!window.isHolding) return;
      event.preventDefault();
      event.stopPropagation();
    }, true);
  });
  /** Returns how many clicks get through, of a first one and those that follow at its place. */
  const count = async (click, pauses = [100, 300, 500]) => {
    await page.evaluate(() => { window.clicks = 0; });
    await click();
    for (const pause of pauses) {
      await page.evaluate(pause => { window.pause = pause; }, pause);
      await page.mouse.down();
      await page.mouse.up();
    }
    return page.evaluate(() => { window.pause = 1000; return window.clicks; });
  };
  const doubleClick = async (control, caused) => {
    if (await count(() => control.click().then(caused)) !== 1) throw new Error(`a double click on ${control} acts twice`);
  };
  return Object.assign(doubleClick, { count });
}
