// Every action of the page acts once, and on what was on the screen: node actions.mjs ADDRESS CHROMIUM [SCREENSHOTS]
// Each is double-clicked, meets another user's change after its question, and loses an answer.
// The users ann and bob have the password "correct horse".
import { readFileSync, readdirSync } from 'node:fs';
import { check, doubleClicker, withPage } from './browser.mjs';

const modules = new URL('../../internal/gateway/web/static/', import.meta.url);
const sources = readdirSync(modules).filter(name => name.endsWith('.js')).map(name => [name, readFileSync(new URL(name, modules), 'utf8')]);

await withPage(async ({ address, page, row, button, said, send, shoot }) => {
  const asBob = { Authorization: `Basic ${btoa('bob:correct horse')}`, 'Content-Type': 'application/json' };
  const get = async route => (await send('GET', `v1/${route}`, undefined, asBob)).json();
  const post = (route, body) => send('POST', `v1/${route}`, JSON.stringify(body), asBob);
  const put = async (path, body) => (await send('PUT', `v1/files/${path}`, body, asBob)).json();
  const text = async path => { const answer = await fetch(`${address}v1/files/${path}`, { headers: asBob }); return answer.ok ? answer.text() : answer.status; };
  const linksTo = async path => (await get('shares')).filter(({ target }) => target === `/${path}`).length;
  const effects = async () => (await get('commits/?limit=10000')).filter(({ author }) => author === 'ann').length;
  const dialog = page.locator('#dialog'), doubleClick = await doubleClicker(page);

  // Each action has a folder d of its own, with the files f (whose first version is at the revision first), g and sub/h.
  let d, first;
  const visit = async (path, shown) => {
    await page.goto(`${address}#/${d}${path}`);
    await page.locator('#crumbs').getByText(d, { exact: true }).waitFor();
    if (shown) await page.locator(`.row a[href^="#/${d}/${shown}"]`).waitFor();
  };
  const inPanel = (label, path = '/f') => async () => {
    await visit(path, 'g');
    await page.locator('.versions li').first().waitFor();
    return button(label, '#panel').first();
  };
  const ticked = (label, name, path = '') => async () => {
    await visit(typeof path === 'string' ? path : path(), name);
    await row(name).getByRole('checkbox').check();
    return button(label, '#chosen');
  };
  const deleted = open => async () => {
    await post('remove', { paths: [`${d}/f`] });
    return open();
  };
  const past = () => `?at=${first}`, intoSub = () => button('sub', '#dialog').click(), type = value => () => dialog.getByRole('textbox').first().fill(value);
  const edits = { meddle: () => put(`${d}/f`, 'theirs'), news: '“f” was changed' };
  const addsToSub = { meddle: () => put(`${d}/sub/new`, 'theirs'), news: '“new” was added' };
  const swaps = { news: '“f” was renamed to “was-f”', async meddle() { await post('move', { from: `${d}/f`, to: `${d}/was-f` }); await put(`${d}/f`, 'theirs'); } };
  const takesName = { meddle: () => put(`${d}/f`, 'theirs'), refusal: 'is there again', async repair() { await post('remove', { paths: [`${d}/f`] }); } };
  const has = (path, content) => async () => await text(`${d}/${path}`) === content;
  const isDraft = async () => await has('f', 'draft')() && !(await get(`attributes/${d}/f`)).approved;

  // open returns the button that begins an action. After meddle, the page tells news and asks again, or says refusal and ends.
  const actions = [
    { name: 'new folder', open: async () => { await visit('', 'g'); return button('New folder'); }, fill: type('made'), confirm: 'Make', told: 'Made made',
      meddle: () => post('move', { from: d, to: `${d}-renamed` }), holds: async () => await text(`${d}-renamed/made`) === '[]' && await text(d) === 404 },
    { name: 'rename', open: inPanel('Rename'), fill: type('named'), confirm: 'Rename', ...swaps, told: 'Renamed to named', holds: has('named', 'final') },
    { name: 'delete', open: inPanel('Delete'), confirm: 'Delete', ...swaps, told: 'Deleted was-f', holds: has('f', 'theirs') },
    { name: 'delete', open: ticked('Delete', 'sub'), confirm: 'Delete', ...addsToSub, asks: 'Delete sub with 2 files?', told: 'Deleted sub', holds: has('sub', 404) },
    { name: 'move', open: ticked('Move', 'f'), fill: intoSub, confirm: 'Move here', ...swaps, told: 'Moved was-f to sub', holds: has('sub/was-f', 'final') },
    { name: 'move', open: inPanel('Move'), fill: async () => { await intoSub(); await dialog.getByText('No folders in here.').waitFor(); }, confirm: 'Move here', told: 'Moved f',
      meddle: () => post('move', { from: `${d}/sub`, to: `${d}/renamed` }), holds: has('renamed/f', 'final') },
    { name: 'copy', open: ticked('Copy', 'sub'), confirm: 'Copy here', ...addsToSub, asks: 'Copy sub with 2 files', told: 'Copied sub', holds: has('sub copy 2', 404) },
    { name: 'label', open: ticked('Label', 'f'), fill: type('mine'), confirm: 'Add', ...swaps, told: 'Added “mine” to was-f', holds: async () => !(await get(`attributes/${d}/f`)).labels },
    { name: 'attributes', open: inPanel('Edit attributes'), fill: () => page.getByLabel('Value of approved').fill('false'), confirm: 'Save', ...swaps, told: 'Saved the attributes',
      holds: async () => (await get(`attributes/${d}/was-f`)).approved === false },
    { name: 'restore', open: inPanel('Restore'), confirm: 'Restore', ...edits, told: 'Restored f', holds: isDraft },
    { name: 'restore', open: ticked('Restore', 'f', past), confirm: 'Restore', ...edits, told: 'Restored f', holds: isDraft },
    { name: 'restore', open: () => inPanel('Restore', `/f${past()}`)(), confirm: 'Restore', ...edits, told: 'Restored f', holds: isDraft },
    { name: 'restore', open: async () => { await visit(past(), 'g'); return button('Restore all'); }, confirm: 'Restore', meddle: () => put(`${d}/sub/h`, 'theirs'), news: '“h” was changed',
      asks: 'This overwrites “f”, “h”', told: 'Restored d', holds: async () => await isDraft() && has('sub/h', 'h')() },
    { name: 'restore', open: deleted(async () => { await visit('?deleted=true', 'f'); return button('Restore f'); }), confirm: 'Restore', ...takesName, told: 'Restored f', holds: has('f', 'theirs') },
    { name: 'restore', open: deleted(ticked('Restore', 'f', '?deleted=true')), confirm: 'Restore', told: 'Restored f', holds: has('f', 'final') },
    { name: 'restore', open: deleted(async () => { await visit('/f'); return button('Restore', '#empty'); }), confirm: 'Restore', told: 'Restored f', holds: has('f', 'final') },
    { name: 'undo', told: 'Undone', meddle: () => put(`${d}/g`, 'theirs'), holds: async () => await has('g', 'theirs')() && has('f', 'final')(),
      open: deleted(async () => { await visit('', 'g'); await button('History').click(); await page.locator('#commit').getByText('removed /f').waitFor(); return button('Undo this'); }),
      after: () => button('History').click() },
    { name: 'take back', told: 'Undone', meddle: () => put(`${d}/g`, 'theirs'), holds: async () => await has('g', 'theirs')() && has('f', 'final')(),
      async open() { await (await ticked('Delete', 'f')()).click(); await button('Delete', '#dialog').click(); await said('Deleted f'); return button('Undo', '#status'); } },
    { name: 'share', open: inPanel('Share'), confirm: 'Make link', ...swaps, commits: 0, done: () => page.getByRole('textbox', { name: 'Link' }).waitFor(),
      holds: async () => await linksTo(`${d}/was-f`) === 1 && await linksTo(`${d}/f`) === 0, after: () => button('Done').click() },
    { name: 'revoke', confirm: 'Revoke', commits: 0, told: 'Revoked the link', meddle: () => post('shares', { path: `${d}/g` }),
      holds: async () => await linksTo(`${d}/f`) === 0 && await linksTo(`${d}/g`) === 1, after: () => button('Done').click(),
      async open() { await post('shares', { path: `${d}/f` }); await button('Links').click(); return dialog.locator('li', { hasText: `/${d}/f` }).getByRole('button'); } },
  ];

  const named = new Set(sources.flatMap(([, source]) => [...source.matchAll(/perform\(\{\s*name: '([^']+)'/g)].map(match => match[1])));
  const calls = sources.flatMap(([, source]) => source.match(/\bperform\(\{/g) ?? []).length;
  check(`every action is tried here: ${[...named]}`, calls === named.size && String([...named].sort()) === String([...new Set(actions.map(({ name }) => name))].sort()));
  const direct = /client\.(write|remove|patch|move|copy|restore|undo|takeBack|makeDirectory|trackCommits)|method: '(PUT|POST|PATCH|DELETE)'/;
  const bypassing = sources.filter(([name, source]) => name !== 'api.js' && direct.test(source)).map(([name]) => name);
  check(`no module changes anything in another way: ${bypassing}`, bypassing.length === 0);

  // While window.isLosing, the first answer that reports a change is lost. A route cannot do that: in Firefox it has no body to send on.
  await page.addInitScript(() => {
    const { fetch } = window;
    window.losses = 0;
    window.fetch = async (url, options) => {
      const answer = await fetch(url, options);
      const isChange = /v1\/(move|copy|remove|patch|restore|undo|directories|shares)/.test(url) && (options.method ?? 'GET') !== 'GET';
      if (!window.isLosing || !isChange || !answer.ok) return answer;
      window.isLosing = false;
      window.losses++;
      throw new TypeError('Failed to fetch');
    };
  });
  const losses = () => page.evaluate(() => window.losses);
  await page.goto(address);
  await page.locator('#user').fill('ann');
  await page.getByLabel('Password').fill('correct horse');
  await button('Log in').click();
  await row('docs').waitFor();

  for (const [i, action] of actions.entries()) {
    const { name, open, fill, confirm, meddle, news, asks, refusal, repair, told, holds, commits = 1, done = () => said(told), after } = action;
    d = `d${i}`;
    for (const path of ['g', 'sub/h']) await put(`${d}/${path}`, path.at(-1));
    first = (await put(`${d}/f`, 'draft')).revision;
    await put(`${d}/f?attributes={"approved":true}`, 'final');
    await page.evaluate(() => document.querySelector('#status').replaceChildren());

    const opener = await open(), before = await effects(), lost = await losses();
    const ask = () => doubleClick(opener, () => button(confirm, '#dialog').waitFor());
    const answer = confirm ? button(confirm, '#dialog') : opener;
    if (confirm) await ask();
    await fill?.();
    await meddle?.();
    if (news || refusal) {
      await doubleClick(answer, () => (news ? dialog.getByRole('alert').getByText(news).waitFor() : said(refusal)));
      check(`${name}: nothing is done after another's change`, await effects() === before && (!asks || (await dialog.textContent()).includes(asks)));
      await shoot(`again-${i}`);
    }
    if (repair) {
      await repair();
      await opener.waitFor();
      await ask();
    }
    await page.evaluate(() => { window.isLosing = true; });
    await doubleClick(answer, done);
    check(`${name}: it has one effect, although an answer is lost`, await losses() === lost + 1 && await effects() === before + commits && await holds());
    check(`${name}: it can be undone`, commits === 0 || name === 'take back' || await button('Undo', '#status').isVisible());
    await after?.();
  }
});
