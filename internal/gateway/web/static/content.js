// The addresses of content. A browser keeps what it has shown of an address, so each version of a file has its own.
import { Problem, address, client } from './api.js';
import { join, within } from './state.js';

/** @typedef {{path: string, at: number, digest?: {'#sha256': string}}} File a file of the present without a digest is shown as it changes */

/** @type {WeakMap<Element, {path: string, update: () => Promise<void>}>} */
const followers = new WeakMap();

/**
 * Has an element drawn from the address of a file's content, and again whenever that address changes.
 * @param {Element} element @param {File} file @param {(url: string) => unknown} draw @param {(error: unknown) => unknown} failed
 */
export function showContent(element, { path, at, digest }, draw, failed) {
  /** @param {File['digest']} version */
  const addressOf = version => address('files', path, { at, inline: true, version: version?.['#sha256'].slice(0, 16) });
  if (at || digest) return void draw(addressOf(digest));
  let shown = '', asked = 0;
  const update = async () => {
    const mine = ++asked;
    try {
      const url = addressOf((await client.listing(path, { limit: 1, names: true })).node.digest);
      if (mine === asked && url !== shown) draw(shown = url);
    } catch (error) {
      if (mine !== asked || shown && !(error instanceof Problem && error.http === 404)) return; // an outage changes no file
      shown = '';
      failed(error);
    }
  };
  element.classList.add('follows');
  followers.set(element, { path, update });
  update();
}

/** Updates what a commit has touched; without one, everything. @param {import('./api.js').Commit} [commit] */
export function updateContent(commit) {
  const touched = !commit || commit.more ? [''] : (commit.changes ?? []).flatMap(({ path, from = path }) => [join(path), join(from)]);
  for (const element of document.querySelectorAll('.follows')) {
    const follower = followers.get(element);
    if (follower && touched.some(path => within(follower.path, path))) follower.update();
  }
}
