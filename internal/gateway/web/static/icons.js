// Icons, drawn as strokes on a grid of 24.
import { h } from './dom.js';

const folder = 'M3 7a2 2 0 0 1 2-2h4l2 2.5h8a2 2 0 0 1 2 2V17a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2z';
const tray = 'M4 15v3a2 2 0 0 0 2 2h12a2 2 0 0 0 2-2v-3';
const backward = 'M4 12a8 8 0 1 0 2.6-5.9L4 8.5M4 4v4.5h4.5';

/** @type {Record<string, string>} */
const strokes = {
  close: 'M6 6l12 12M18 6L6 18',
  copy: 'M9 9h11v11H9zM5 15H4V4h11v1',
  deleted: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M12 17v-6M9.5 13l2.5-2.5 2.5 2.5',
  download: `${tray}M12 4v11M7.5 10.5L12 15l4.5-4.5`,
  expand: 'M14 4h6v6M20 4l-6 6M10 20H4v-6M4 20l6-6',
  folder,
  history: `${backward}M12 8v4.5l3 1.5`,
  keys: 'M3 8a2 2 0 0 1 2-2h14a2 2 0 0 1 2 2v8a2 2 0 0 1-2 2H5a2 2 0 0 1-2-2zM7.5 10h.01M12 10h.01M16.5 10h.01M8 14.5h8',
  label: 'M4 4h7.5l8.5 8.5-7.5 7.5L4 11.5zM8.3 8.3h.01',
  leave: 'M10 4H6a2 2 0 0 0-2 2v12a2 2 0 0 0 2 2h4M10 12h10M16 8l4 4-4 4',
  left: 'M14.5 6l-6 6 6 6',
  link: 'M10 14l4-4M11 7l1.5-1.5a4.2 4.2 0 0 1 6 6L17 13M13 17l-1.5 1.5a4.2 4.2 0 0 1-6-6L7 11',
  more: 'M5.5 12h.5M11.75 12h.5M18 12h.5',
  move: `${folder}M8.5 13h7M13 10.5l2.5 2.5-2.5 2.5`,
  'new-folder': `${folder}M12 10.5v5M9.5 13h5`,
  rename: 'M4 20l1-4.5L16 4.5 19.5 8l-11 11zM13.5 7l3.5 3.5',
  restore: backward,
  right: 'M9.5 6l6 6-6 6',
  search: 'M4 10.5a6.5 6.5 0 1 0 13 0 6.5 6.5 0 1 0-13 0M15.5 15.5L20 20',
  storage: 'M5 6.5c0-4 14-4 14 0s-14 4-14 0v11c0 4 14 4 14 0v-11M5 12c0 4 14 4 14 0',
  theme: 'M20 14.5A8.3 8.3 0 0 1 9.5 4 8.3 8.3 0 1 0 20 14.5z',
  trash: 'M4 7h16M9 7V4h6v3M6 7l1 13h10l1-13M10 11v5M14 11v5',
  undo: 'M9 5L4 10l5 5M4 10h11a4.5 4.5 0 0 1 0 9h-3',
  upload: `${tray}M12 15V4M7.5 8.5L12 4l4.5 4.5`,
  'upload-folder': `${folder}M12 16v-5.5M9.5 13l2.5-2.5 2.5 2.5`,
};

/** @param {string} name */
export const icon = name => h('svg', { class: 'glyph', viewBox: '0 0 24 24', 'aria-hidden': 'true' }, h('path', { d: strokes[name] }));

/**
 * Returns a button with an icon. The class "bare" leaves its label to screen readers and the tooltip.
 * @param {string} name @param {string} label @param {(event: MouseEvent) => unknown} onclick
 */
export const iconButton = (name, label, onclick, classes = '') => h('button', { type: 'button', class: classes, title: label, onclick }, icon(name), h('span', {}, label));

/** Gives the document's elements the icons that they name. */
export function addIcons() {
  for (const element of document.querySelectorAll('[data-icon]')) {
    if (element instanceof HTMLButtonElement) element.title = element.textContent ?? '';
    element.prepend(icon(element.getAttribute('data-icon') ?? ''));
  }
}
