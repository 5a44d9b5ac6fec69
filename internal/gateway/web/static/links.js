// Share links: the dialog that makes one, and the list of those that work.
import { revoke, share, shares } from './api.js';
import { cancelButton, facts, h, modal, put, say, when } from './dom.js';
import { explain } from './errors.js';
import { nameOf } from './state.js';

const hour = 3600, day = 24 * hour;
const lives = { 'in an hour': hour, 'in a day': day, 'in a week': 7 * day, 'in 30 days': 30 * day, 'in a year': 365 * day };

/** Returns a list of links, each with a button that revokes it. @param {import('./api.js').Share[]} links @param {boolean} withTargets */
function listOf(links, withTargets) {
  return h('ul', { class: 'entries links', 'aria-label': 'Links' }, ...[...links].reverse().map(link => {
    const expires = `Expires ${when(link.expires)}`, made = `Made ${when(link.made)}${link.maker ? ` by ${link.maker}` : ''}`;
    const detail = h('small', {}, facts(withTargets && expires, Boolean(link.at) && `Shows revision ${link.at}`), h('div', {}, made));
    const button = h('button', { class: 'danger', type: 'button' }, 'Revoke');
    button.onclick = () => revoke(link.id).then(() => { button.remove(); put(detail, 'Revoked'); }, error => put(detail, explain(error)));
    return h('li', {}, h('span', {}, withTargets ? link.target : expires, detail), button);
  }));
}

/** Lists the links that the user may revoke. */
export async function showLinks() {
  const links = await shares();
  await modal('Links', links.length ? listOf(links, true) : h('p', {}, 'There are no links. Share, in the details of a file or folder, makes one.'),
    h('div', { class: 'buttons' }, h('button', { class: 'primary', autofocus: true }, 'Done')));
}

/**
 * Makes a link and offers it. A link that nobody has copied does not outlast its dialog, unless Done says so.
 * @param {string} path @param {number} at
 */
export async function shareDialog(path, at) {
  const others = (await shares()).filter(other => other.target === `/${path}`);
  let link = await share(path, at, lives['in a week']), copied = false, replacing = Promise.resolve();
  const input = h('input', { readonly: true, 'aria-label': 'Link', onclick: () => input.select(), oncopy: () => { copied = true; } });
  const until = h('span', { class: 'soft' }), fault = h('p', { class: 'bad', role: 'alert' }), copy = h('button', { type: 'button', class: 'primary' }, 'Copy');
  const expiry = h('select', { id: 'expiry' }, ...Object.entries(lives).map(([text, seconds]) => h('option', { value: seconds, selected: seconds === 7 * day }, text)));
  const earlier = h('div', { class: 'earlier' });
  const draw = () => {
    [input.value, until.textContent, copy.textContent] = [new URL(link.path, location.href).href, when(link.expires), 'Copy'];
    put(earlier, ...(others.length ? [h('h3', {}, 'Other links to it'), listOf(others, false)] : []));
  };
  copy.onclick = async () => {
    await replacing;
    input.select();
    try { await navigator.clipboard.writeText(input.value); } catch { // which needs HTTPS and a permission
      if (!document.execCommand('copy')) return put(fault, 'This browser does not let the page copy. The link is selected: copy it yourself.');
    }
    [copied, copy.textContent] = [true, 'Copied'];
  };
  expiry.onchange = () => {
    replacing = replacing.then(async () => {
      const old = link, handedOut = copied;
      [link, copied, fault.textContent] = [await share(path, at, Number(expiry.value)), false, ''];
      if (handedOut) others.push(old);
      draw();
      if (!handedOut) await revoke(old.id);
    }).catch(error => { fault.textContent = explain(error); });
  };
  draw();
  const closed = modal(`Share ${nameOf(path)}`, h('p', {}, `Anyone with this link can read it${at ? ', as it was at this revision' : ''}. Copy it now: it cannot be shown again.`),
    h('div', { class: 'line' }, input, copy), h('div', { class: 'line' }, h('label', { for: 'expiry' }, 'Expires'), expiry, until), fault, earlier,
    h('div', { class: 'buttons' }, cancelButton(), h('button', { value: 'done' }, 'Done')));
  input.select();
  input.scrollLeft = 0;
  const how = await closed;
  await replacing;
  if (how === 'done' || copied && how !== 'cancel') return;
  await revoke(link.id);
  say('The link was revoked');
}
