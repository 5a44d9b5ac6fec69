// Share links: the dialog that makes one, and the list of those that work.
import { revoke, share, shares } from './api.js';
import { cancelButton, count, facts, faultLine, h, modal, put, when } from './dom.js';
import { explain } from './errors.js';
import { recheck } from './seen.js';
import { join, nameOf, user, within } from './state.js';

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

/** Returns a line that will say how many links end if some paths move. @param {string[]} paths */
export function endingLinks(paths) {
  const line = h('p', { class: 'bad' });
  if (user.name) shares().then(links => {
    const { length } = links.filter(({ at, target }) => !at && paths.some(path => within(join(target), path)));
    put(line, length > 0 && `This ends ${count(length, 'share link')}.`);
  }, () => {}); // the move says what is wrong
  return line;
}

/** Asks how long a link is to last, makes it, and offers it. @param {string} path @param {number} at @param {import('./seen.js').Seen} seen */
export async function shareDialog(path, at, seen) {
  const others = (await shares()).filter(other => other.target === `/${path}`);
  const input = h('input', { readonly: true, hidden: true, 'aria-label': 'Link', onclick: () => input.select() });
  const expiry = h('select', { id: 'expiry' }, ...Object.entries(lives).map(([text, seconds]) => h('option', { value: seconds, selected: seconds === 7 * day }, text)));
  const advice = h('p'), fault = faultLine(), close = cancelButton(), button = h('button', { type: 'button', class: 'primary' }, 'Make link');
  const copy = async () => {
    input.select();
    try { await navigator.clipboard.writeText(input.value); } catch { // which needs HTTPS and a permission
      if (!document.execCommand('copy')) return put(fault, 'This browser does not let the page copy. The link is selected: copy it yourself.');
    }
    put(button, 'Copied');
  };
  button.onclick = async () => {
    button.disabled = expiry.disabled = true;
    try {
      await recheck([path], seen);
      const link = await share(path, at, Number(expiry.value));
      if (!input.closest('dialog[open]')) await revoke(link.id); // it was canceled meanwhile
      [input.value, input.hidden, button.onclick] = [new URL(link.path, location.href).href, false, copy];
      [button.textContent, close.textContent, fault.textContent] = ['Copy', 'Done', ''];
      put(advice, `It works until ${when(link.expires)}. Copy it now: it cannot be shown again.`);
      input.select();
      input.scrollLeft = 0;
    } catch (error) {
      [expiry.disabled, fault.textContent] = [false, explain(error)];
    }
    button.disabled = false;
  };
  await modal(`Share ${nameOf(path)}`,
    h('p', {}, `Anyone with the link can read it, ${at ? 'as it was at this revision' : 'also after later changes'}. Visitors see no other version.`),
    h('div', { class: 'line' }, h('label', { for: 'expiry' }, 'Expires'), expiry), input, advice, fault,
    others.length > 0 && h('div', {}, h('h3', {}, 'Other links to it'), listOf(others, false)), h('div', { class: 'buttons' }, close, button));
}
