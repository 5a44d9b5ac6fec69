// Markdown as nodes. markdown-it parses it, and its tokens become elements of a fixed set:
// HTML in the text stays text, and nothing is loaded from another server.
import { client } from './api.js';
import { showContent } from './content.js';
import { ending, h } from './dom.js';
import { addressOf, parentOf } from './state.js';
import MarkdownIt from './vendor/markdown-it.js';

/** @typedef {{type: string, tag: string, nesting: number, hidden: boolean, content: string, children: Token[] | null, attrGet(name: string): string | null}} Token */
/** @typedef {{path: string, at: number, anchors: Map<string, HTMLElement>}} File anchors has its headings */

const parser = /** @type {{parse(text: string, environment: object): Token[]}} */ (MarkdownIt({ html: false, linkify: true }));
const tags = new Set('h1 h2 h3 h4 h5 h6 p blockquote ul ol li em strong s table thead tbody tr th td hr br'.split(' '));

// YAML between lines of dashes, or TOML between lines of pluses.
const frontMatter = /^(?:---[ \t]*\n((?:.*\n)*?)(?:---|\.\.\.)|\+\+\+[ \t]*\n((?:.*\n)*?)\+\+\+)[ \t]*(?:\n|$)/;
const taskMark = /^\[([ xX])\](?:[ \t]+|$)/;

/** @type {{path: string, anchor: string} | null} Where the last link to another file leads. */
let wanted = null;

/** Divides a text into its front matter, which may be empty, and the rest. @param {string} text */
function splitFrontMatter(text) {
  const [whole = '', yaml = '', toml = ''] = frontMatter.exec(text) ?? [];
  // A text may also begin with a rule, and have another one or a heading further down.
  const firstLine = yaml.split('\n').find(line => line.trim() && !line.startsWith('#'));
  const isYAML = firstLine === undefined ? !yaml.startsWith('\n') : /^[^\s:][^:]*:(\s|$)/.test(firstLine);
  return isYAML ? [(yaml || toml).trim(), text.slice(whole.length)] : ['', text];
}

/** Names each heading as GitHub does. @param {HTMLElement} top @param {File} file */
function nameHeadings(top, { anchors }) {
  /** @type {Map<string, number>} */
  const repeats = new Map();
  for (const heading of top.querySelectorAll('h1, h2, h3, h4, h5, h6')) {
    const name = (heading.textContent ?? '').trim().toLowerCase().replace(/[^\p{L}\p{M}\p{N}_ -]/gu, '').replaceAll(' ', '-');
    let anchor = name;
    while (anchors.has(anchor)) {
      repeats.set(name, (repeats.get(name) ?? 0) + 1);
      anchor = `${name}-${repeats.get(name)}`;
    }
    anchors.set(anchor, /** @type {HTMLElement} */ (heading));
  }
  anchors.set('', top);
  if (!anchors.has('top')) anchors.set('top', top);
}

/** Returns what follows the # of an address; empty if it has none. @param {string} target */
function anchorOf(target) {
  const anchor = target.split('#')[1] ?? '';
  try {
    return decodeURIComponent(anchor).toLowerCase();
  } catch {
    return anchor;
  }
}

/** Scrolls the preview to a heading, and takes the focus there. @param {string} anchor @param {File} file */
function jump(anchor, { anchors }) {
  const top = anchors.get('');
  const heading = anchors.get(anchor);
  if (!top || !heading) return;
  top.scrollTop = heading === top ? 0 : top.scrollTop + heading.getBoundingClientRect().top - top.getBoundingClientRect().top;
  if (heading !== top) heading.tabIndex = -1;
  heading.focus({ preventScroll: true });
}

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
  const path = target.startsWith('#') ? file.path : relative(target, file);
  if (path === null) return h('span');
  // The page's own address has the path after its #, so an anchor cannot be part of it.
  /** @param {MouseEvent} event */
  const onclick = event => {
    if (event.ctrlKey || event.metaKey || event.shiftKey) return;
    if (path === file.path) {
      event.preventDefault();
      jump(anchorOf(target), file);
    } else if (anchorOf(target)) {
      wanted = { path, anchor: anchorOf(target) };
    }
  };
  return h('a', { href: addressOf(path, file.at), onclick });
}

/** @param {string} path @param {number} at @param {string} alt */
function picture(path, at, alt) {
  const element = h('img', { alt, loading: 'lazy' }), failed = () => element.removeAttribute('src');
  // The server sends an SVG as text, so that it runs no script. As a picture with an address of data, it runs none either.
  /** @param {string} url */
  const asData = async url => `data:image/svg+xml,${encodeURIComponent(await (await client.request(url)).text())}`;
  showContent(element, { path, at }, url => (ending(path) === 'svg' ? asData(url) : Promise.resolve(url)).then(src => { element.src = src; }, failed), failed);
  return element;
}

/** @param {Token} token @param {File} file */
function image(token, file) {
  const target = token.attrGet('src') ?? '', path = relative(target, file);
  if (path !== null) return picture(path, file.at, token.content);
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

/** Turns the [x] that begins an item of a list into a box. @param {HTMLElement} paragraph @param {Token} inline */
function markTask(paragraph, inline) {
  const mark = taskMark.exec(inline.content);
  const [first] = inline.children ?? [];
  if (!mark || first?.type !== 'text') return; // it may be a link
  first.content = first.content.replace(taskMark, '');
  const done = mark[1] !== ' ';
  paragraph.append(h('input', { type: 'checkbox', disabled: true, checked: done, 'aria-label': done ? 'Done' : 'To do' }));
  paragraph.closest('li')?.classList.add('task');
}

/** @param {HTMLElement} top @param {Token[]} tokens @param {File} file */
function build(top, tokens, file) {
  const open = [top];
  for (const [i, token] of tokens.entries()) {
    const parent = open[open.length - 1];
    if (tokens[i - 2]?.type === 'list_item_open' && tokens[i - 1].type === 'paragraph_open') markTask(parent, token);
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

/** @param {string} text @param {{path: string, at: number}} source */
export function render(text, { path, at }) {
  const file = { path, at, anchors: new Map() };
  const [matter, body] = splitFrontMatter(text.replace(/\r\n?/g, '\n'));
  const top = h('div', { class: 'markdown', tabindex: '0', role: 'region', 'aria-label': 'Content' });
  if (matter) top.append(h('pre', { class: 'front-matter' }, matter));
  build(top, parser.parse(body, {}), file);
  nameHeadings(top, file);
  if (wanted?.path === path) {
    const { anchor } = wanted;
    requestAnimationFrame(() => jump(anchor, file)); // once it is in the page
  }
  wanted = null;
  return top;
}
