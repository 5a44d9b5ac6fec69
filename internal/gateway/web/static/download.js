// Downloads, which the browser saves as they come.
import { address } from './api.js';
import { h, say } from './dom.js';

/** @param {string} href */
function follow(href) {
  const link = h('a', { href, download: '' });
  document.body.append(link);
  link.click();
  link.remove();
}

/** @param {string} path @param {number} at */
export const save = (path, at) => follow(address('files', path, { at }));

/** @param {string} path @param {number} at */
export const saveFolder = (path, at) => follow(address('files', path, { at, format: 'zip' }));

let frames = 0;

/** Saves some paths beneath a folder as a zip. They go in a form, since an address holds too few. @param {string} folder @param {string[]} paths @param {number} at */
export function saveSome(folder, paths, at) {
  const frame = h('iframe', { name: `download-${frames++}`, hidden: true });
  const only = JSON.stringify(paths.map(path => path.slice(folder.length)));
  const form = h('form', { method: 'post', action: address('archive', folder, { at }), target: frame.name, hidden: true }, h('input', { type: 'hidden', name: 'only', value: only }));
  document.body.append(frame, form);
  frame.onload = () => { // a download loads nothing, so this is a refusal
    say('The download failed. The selection may have changed, or is too large: try the whole folder.');
    frame.remove();
  };
  form.submit();
  form.remove();
}
