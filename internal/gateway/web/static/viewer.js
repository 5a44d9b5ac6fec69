// The large view of a file, and of a folder's photos one after the other.
import { dialog, h, put } from './dom.js';
import { iconButton } from './icons.js';
import { preview } from './preview.js';
import { save } from './download.js';
import { nameOf } from './state.js';

/** @typedef {import('./dom.js').Child} Child */

// Back, or a link in what is shown, leads to another place.
addEventListener('popstate', () => {
  const box = dialog('wide');
  box.onclose = null;
  box.close();
  put(box);
});

/** Shows something in the large dialog. @param {string} title @param {Child} subtitle @param {Child} content @param {Child[]} tools */
export function showWide(title, subtitle, content, ...tools) {
  const box = dialog('wide'), heading = h('h2', { id: 'wide-title', tabindex: '-1' }, title);
  box.className = '';
  box.onkeydown = null;
  box.onclose = () => { if (!box.open) put(box); }; // which stops what plays
  put(box, h('div', { class: 'title' }, h('div', {}, heading, h('p', { class: 'soft' }, subtitle)), ...tools, iconButton('close', 'Close the large view', () => box.close(), 'quiet bare')), content);
  if (!box.open) box.showModal();
  heading.focus();
  return box;
}

/** @param {{path: string, at: number, name: string, size: number}} file @param {string} [subtitle] */
export function view(file, subtitle) {
  return showWide(file.name, subtitle, preview(file), iconButton('download', 'Download', () => save(file.path, file.at), 'quiet bare'));
}

/**
 * Shows a photo, and leads to the others as soon as they are known.
 * @param {string} first @param {number} at @param {Promise<string[]>} others @param {(path: string) => void} left is told which was seen last
 */
export async function viewPhotos(first, at, others, left) {
  let paths = [first], i = 0, touched = 0;
  const position = h('span', { 'aria-live': 'polite' });
  /** @param {number} by */
  const step = by => { if (paths[i + by]) { i += by; draw(); } };
  const previous = iconButton('left', 'Previous photo', () => step(-1), 'bare previous'), next = iconButton('right', 'Next photo', () => step(1), 'bare next');
  for (const button of [previous, next]) button.toggleAttribute('data-repeats');
  const count = () => {
    position.textContent = paths.length > 1 ? `${(i + 1).toLocaleString()} of ${paths.length.toLocaleString()}` : '';
    previous.hidden = i === 0;
    next.hidden = i === paths.length - 1;
  };
  const draw = () => {
    const path = paths[i], photo = preview({ path, at, name: nameOf(path), size: 0 });
    photo.addEventListener('touchstart', event => { touched = event.touches.length === 1 ? event.touches[0].clientX : NaN; }, { passive: true });
    photo.addEventListener('touchend', event => {
      const moved = event.changedTouches[0].clientX - touched;
      if (Math.abs(moved) > 60 && window.visualViewport?.scale === 1) step(-Math.sign(moved));
    });
    const box = showWide(nameOf(path), position, h('div', { class: 'stage' }, photo, previous, next), iconButton('download', 'Download', () => save(path, at), 'quiet bare'));
    box.className = 'photos';
    box.onkeydown = event => { if (event.key === 'ArrowLeft' || event.key === 'ArrowRight') step(event.key === 'ArrowLeft' ? -1 : 1); };
    box.onclose = () => { if (path !== first) left(path); };
    count();
  };
  draw();
  const all = await others;
  if (!all.includes(first)) return;
  [paths, i] = [all, all.indexOf(first)];
  count();
}
