// Share links: the dialog that makes one, and the list of those that work.
import { shares } from './api.js';
import { answerButton, perform } from './change.js';
import { attempt, count, facts, faultLine, h, modal, put, when } from './dom.js';
import { join, nameOf, user, within } from './state.js';

/** @typedef {import('./api.js').Share} Share */

const hour = 3600, day = 24 * hour;
const lives = { 'in an hour': hour, 'in a day': day, 'in a week': 7 * day, 'in 30 days': 30 * day, 'in a year': 365 * day };

/** @param {Share} link */
const madeOf = ({ made, maker }) => `Made ${when(made)}${maker ? ` by ${maker}` : ''}`;

/** @param {Share} link */
const revoke = link => perform({
  name: 'revoke',
  ask: () => ({
    title: `Revoke the link to ${link.target}?`, buttons: [answerButton('Revoke', 'primary danger')],
    body: [h('p', {}, `${madeOf(link)}. It stops working for everybody who has it, and cannot be brought back.`)],
  }),
  async run(_, write) {
    await write('DELETE', `v1/shares/${encodeURIComponent(link.id)}`);
    return 'Revoked the link';
  },
}, link.id);

/**
 * Returns a list of links, each with a button that revokes it.
 * @param {Share[]} links @param {boolean} withTargets @param {() => Promise<unknown>} reopen shows the list's dialog again after the question
 */
function listOf(links, withTargets, reopen) {
  return h('ul', { class: 'entries links', 'aria-label': 'Links' }, ...links.toReversed().map(link => {
    const expires = `Expires ${when(link.expires)}`, onclick = () => attempt(async () => { await revoke(link); await reopen(); });
    const detail = h('small', {}, facts(withTargets && expires, Boolean(link.at) && `Shows revision ${link.at}`), h('div', {}, madeOf(link)));
    return h('li', {}, h('span', {}, withTargets ? link.target : expires, detail), h('button', { class: 'danger', type: 'button', onclick }, 'Revoke'));
  }));
}

/** Lists the links that the user may revoke. */
export async function showLinks() {
  const links = await shares();
  await modal('Links', links.length ? listOf(links, true, showLinks) : h('p', {}, 'There are no links. Share, in the details of a file or folder, makes one.'),
    h('div', { class: 'buttons' }, h('button', { class: 'primary', autofocus: true }, 'Done')));
}

/** Returns a line that says how many links end if some paths are moved or deleted, or false. @param {string[]} paths @param {boolean} isDeletion */
export async function endingLinks(paths, isDeletion) {
  const links = user.name ? await shares().catch(() => []) : []; // the change says what is wrong
  const { length } = links.filter(({ at, target }) => (isDeletion || !at) && paths.some(path => within(join(target), path)));
  return length > 0 && h('p', { class: 'bad' }, `This ends ${count(length, 'share link')}. Undo does not bring a link back.`);
}

/** Shows a new link, for copying. @param {string} name @param {Share & {path: string}} link */
function offer(name, link) {
  const input = h('input', { readonly: true, 'aria-label': 'Link', value: new URL(link.path, location.href).href, onclick: () => input.select() });
  const fault = faultLine();
  /** @param {Event} event */
  const onclick = async event => {
    event.preventDefault(); // so Enter in the field copies, and leaves the link on the screen
    input.select();
    try { await navigator.clipboard.writeText(input.value); } catch { // which needs HTTPS and a permission
      if (!document.execCommand('copy')) return put(fault, 'This browser does not let the page copy. The link is selected: copy it yourself.');
    }
    put(copy, 'Copied');
  };
  const copy = h('button', { class: 'primary last', onclick }, 'Copy');
  modal(`Link to ${name}`, input, h('p', {}, `It works until ${when(link.expires)}. Copy it now: it cannot be shown again.`), fault,
    h('div', { class: 'buttons' }, copy, h('button', {}, 'Done')));
  input.select();
  input.scrollLeft = 0;
}

/** Asks how long a link is to last, makes it, and offers it. @param {import('./change.js').Choice} choice @param {number} at @returns {Promise<boolean>} */
export function share(choice, at) {
  const [chosen] = choice.paths.keys();
  const expiry = h('select', { id: 'expiry' }, ...Object.entries(lives).map(([text, seconds]) => h('option', { value: seconds, selected: seconds === 7 * day }, text)));
  return perform({
    name: 'share', choice: at ? undefined : choice, hasInput: true,
    async ask({ paths: [path = chosen] }) {
      const others = (await shares()).filter(other => other.target === `/${path}`);
      return {
        title: `Share ${nameOf(path)}`, buttons: [answerButton('Make link')],
        body: [
          h('p', {}, `Anyone with the link can read it, ${at ? 'as it was at this revision' : 'also after later changes'}. Visitors see no other version.`),
          h('div', { class: 'line' }, h('label', { for: 'expiry' }, 'Expires'), expiry),
          others.length > 0 && h('div', {}, h('h3', {}, 'Other links to it'), listOf(others, false, () => share(choice, at))),
        ],
      };
    },
    async run({ paths: [path = chosen], seen }, write) {
      offer(nameOf(path), await (await write('POST', 'v1/shares', { path, at, seen, seconds: Number(expiry.value) })).json());
      return '';
    },
  });
}
