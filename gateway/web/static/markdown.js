// Markdown as nodes. markdown-it parses it, and its tokens become elements of a fixed set:
// HTML in the text stays text, and nothing is loaded from another server.
import { address } from './api.js';
import { h } from './dom.js';
import { addressOf, parentOf } from './state.js';
import MarkdownIt from './vendor/markdown-it.js';

/** @typedef {{type: string, tag: string, nesting: number, hidden: boolean, content: string, children: Token[] | null, attrGet(name: string): string | null}} Token */
/** @typedef {{path: string, at: number}} File */

const parser = /** @type {{parse(text: string, environment: object): Token[]}} */ (MarkdownIt({ html: false, linkify: true }));
const tags = new Set('h1 h2 h3 h4 h5 h6 p blockquote ul ol li em strong s table thead tbody tr th td hr br'.split(' '));

/** Returns the path that a relative address in a file leads to, or null. @param {string} target @param {File} file */
function relative(target, file) {
  if (/^([^/?#]*:|\/\/|#|$)/.test(target)) return null;
  try {
    const folder = parentOf(file.path).split('/').filter(Boolean).map(name => `${encodeURIComponent(name)}/`).join('');
    const path = decodeURIComponent(new URL(target, `file:///${folder}`).pathname).slice(1);
    return /(^|\/)\.\.?(\/|$)/.test(path) ? null : path;
  } catch { return null; }
}

/** @param {string} target @param {File} file @returns {HTMLElement} */
function link(target, file) {
  if (/^(https?|mailto):/i.test(target)) return h('a', { href: target, target: '_blank', rel: 'noopener noreferrer' });
  const path = relative(target, file);
  return path === null ? h('span') : h('a', { href: addressOf(path, file.at) });
}

/** @param {Token} token @param {File} file */
function image(token, file) {
  const target = token.attrGet('src') ?? '', path = relative(target, file);
  if (path !== null) return h('img', { src: address('files', path, { at: file.at, inline: true }), alt: token.content, loading: 'lazy' });
  const instead = link(target, file);
  instead.append(token.content || 'image');
  return instead;
}

/** Returns the node of a token, without its children. @param {Token} token @param {File} file @returns {HTMLElement | string} */
function node(token, file) {
  switch (token.type) {
    case 'link_open': return link(token.attrGet('href') ?? '', file);
    case 'image': return image(token, file);
    case 'softbreak': return '\n';
    case 'code_inline': return h('code', {}, token.content);
    case 'fence': case 'code_block': return h('pre', {}, token.content);
  }
  if (token.hidden || !tags.has(token.tag)) return token.nesting ? h('span') : token.content;
  return h(token.tag, { start: token.attrGet('start'), class: token.attrGet('style')?.match(/center|right/)?.[0] });
}

/** @param {HTMLElement} top @param {Token[]} tokens @param {File} file */
function build(top, tokens, file) {
  const open = [top];
  for (const token of tokens) {
    const parent = open[open.length - 1];
    if (token.nesting < 0) open.pop();
    else if (token.type === 'inline') build(parent, token.children ?? [], file);
    else if (open.length > 200 && token.nesting) open.push(parent); // browsers fail at a great depth
    else {
      const made = node(token, file);
      parent.append(made);
      if (token.nesting && typeof made !== 'string') open.push(made);
    }
  }
  return top;
}

/** @param {string} text @param {File} file */
export const render = (text, file) => build(h('div', { class: 'markdown', tabindex: '0', role: 'region', 'aria-label': 'Content' }), parser.parse(text, {}), file);
