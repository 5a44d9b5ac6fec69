// What a file looks like.
import { h, put, size, kindOf, ending, failure } from './dom.js';
import * as api from './api.js';
import { showContent } from './content.js';
import { decode, encodingMenu } from './decode.js';

export const mostText = 256 << 10;
const mostColored = 128 << 10;

// What the highlighter calls what a name ends in, where that is another word.
const languages = { h: 'c', yml: 'yaml', toml: 'ini', conf: 'ini', html: 'xml', svg: 'xml', sh: 'bash', txt: '', log: '', csv: '', tsv: '', dust: 'json', mod: 'go', mjs: 'javascript', htm: 'xml', hpp: 'cpp', cc: 'cpp' };

// colored returns a text as nodes, with spans about its words. The highlighter's own
// answer is markup, which a page that shows what anybody stored must not take.
async function colored(text, name) {
  const language = languages[ending(name)] ?? ending(name);
  if (!language || text.length > mostColored) return [text];
  const { default: highlighter } = await import('./vendor/highlight.js');
  if (!highlighter.getLanguage(language)) return [text];
  const node = tree => (typeof tree === 'string' ? tree : tree.scope ? h('span', { class: `hl-${tree.scope.split(/[.:]/)[0]}` }, ...tree.children.map(node)) : tree.children.map(node));
  return [node(highlighter.highlight(text, { language, ignoreIllegals: true })._emitter.rootNode)].flat(Infinity);
}

// The modules that render a kind of text, by what its name ends in.
const renderers = { md: './markdown.js', markdown: './markdown.js', csv: './table.js', tsv: './table.js' };

const notice = text => h('p', { class: 'notice' }, text);
const none = () => notice('There is no preview of this kind of file.');

async function source(text, name) {
  const shown = h('pre', { tabindex: '0', 'aria-label': 'Content' });
  for (const node of await colored(text || ' ', name)) shown.append(node);
  return shown;
}

async function fillText(place, file) {
  const bytes = await api.beginning(file.path, file.at, mostText);
  const cut = file.size > mostText;
  if (!decode(bytes, cut)) return put(place, none());
  const render = bytes.length && renderers[ending(file.name)] && (await import(renderers[ending(file.name)])).render;
  const draw = async rendered => {
    const { text, needsEncoding } = decode(bytes, cut);
    const foot = h('div', { class: 'foot' },
      h('span', {}, cut ? `The first ${size(mostText)} of ${size(file.size)}` : ''),
      Boolean(render) && h('button', { class: 'link', onclick: () => draw(!rendered) }, rendered ? 'Source' : 'Rendered'));
    const content = rendered ? await render(text, { ...file, cut }) : await source(text, file.name);
    put(place, content, needsEncoding && encodingMenu(() => draw(rendered)), Boolean(cut || render) && foot);
  };
  await draw(Boolean(render));
}

/** Returns an element that shows a file. @param {import('./content.js').File & {name: string, size: number, symlink?: boolean}} file */
export function preview(file) {
  const kind = kindOf(file.name), label = `Preview of ${file.name}`;
  const place = h('div', { class: 'preview' }), failed = error => put(place, failure(error));
  const onerror = () => api.beginning(file.path, file.at, 1).then(() => put(place, notice('This browser cannot show it.')), failed);
  showContent(place, file, url => {
    if (file.symlink) api.beginning(file.path, file.at, mostText).then(target => put(place, notice(`It points to ${new TextDecoder().decode(target)}`)), failed);
    else if (kind === 'image') put(place, h('img', { src: url, alt: label, onerror }));
    else if (kind === 'audio' || kind === 'video') put(place, h(kind, { src: url, controls: true, preload: 'metadata', 'aria-label': label, onerror }));
    else if (kind === 'pdf' && navigator.pdfViewerEnabled === false) put(place, notice('This browser cannot show a PDF. Download it instead.')); // a frame would save it unasked
    else if (kind === 'pdf') put(place, h('iframe', { src: url, title: label }));
    else if (kind === 'text' || file.size <= 64 << 10) fillText(place, file).catch(failed);
    else put(place, none());
  }, failed);
  return place;
}
