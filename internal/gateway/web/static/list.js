// The rows of a folder. Only those in view are in the document, and of a large folder only
// the pages near them in memory, so that a million entries cost no more than a screen of them.
import { $, h, size, when, kindOf, ending, facts } from './dom.js';
import { focusChanged } from './gate.js';
import { icon } from './icons.js';
import { labels, showValue } from './values.js';

/**
 * @typedef {object} Item
 * @property {string} path
 * @property {string} kind
 * @property {string} name
 * @property {string} [href]
 * @property {number} [size]
 * @property {boolean} [symlink]
 * @property {string} [time]
 * @property {string} [note] stands beside the name
 * @property {unknown} [labels] stand beside the name
 * @property {[string, unknown][]} [values] attributes that have a column each
 * @property {() => unknown} [restore] has a button, in place of the details
 *
 * @typedef {object} Source
 * @property {number} count
 * @property {(offset: number) => Promise<Item[]>} page returns pageSize items
 * @property {(from: number, to: number) => Promise<string[]>} paths returns those of any number of rows
 */

export const pageSize = 200;
const mostPages = 24;
const mostAtOnce = 2;
const fewestPaths = 1000; // in one request for paths
const tallest = 8e6; // what browsers draw well, in pixels; beyond, a pixel of the bar is several rows

/**
 * Returns those of some paths that a source lacks. It reads only as far as the last of them.
 * @param {Source} source @param {Iterable<string>} paths @param {Item[]} atHand some items of the source
 */
export async function absentFrom(source, paths, atHand) {
  const absent = new Set(paths);
  for (const item of atHand) absent.delete(item.path);
  for (let from = 0; absent.size > 0 && from < source.count;) {
    const to = Math.min(source.count, from + Math.max(from, absent.size, fewestPaths));
    for (const path of await source.paths(from, to)) absent.delete(path);
    from = to;
  }
  return absent;
}

export class List {
  /** @type {Map<string, number>} The paths that are selected, which need not be in memory as items, each with the revision that was shown then. */
  chosen = new Map();
  revision = 0; // that the source shows
  /** @type {Set<string>} Paths that somebody has just changed. */
  fresh = new Set();
  /** @type {Source} */
  source = { count: 0, page: async () => [], paths: async () => [] };
  pages = new Map();
  drawn = new Map(); // rows by what they show: one that stays keeps the click that is under way
  under = new Set();
  active = -1;
  followed = null; // the index and path of the active row as show found it, since its page need not be in memory
  from = -1; // the row at which a range begins
  beforeRange = null; // what was selected besides that range, while Shift moves its end
  selecting = null;
  pruning = null;
  hasMoved = false; // a key has made a row active that the handlers have not been told of

  /** @param {{open(item: Item): unknown, enlarge(item: Item): unknown, choose(item: Item): unknown, menu(key: string, item?: Item): unknown, moved(): unknown, failed(error: unknown): unknown, selected(): unknown}} handlers */
  constructor(handlers) {
    this.on = handlers;
    this.grid = $('list');
    this.rows = $('rows');
    this.grid.addEventListener('scroll', () => this.draw(), { passive: true });
    this.grid.addEventListener('keydown', event => this.key(event));
    new ResizeObserver(() => this.draw()).observe(this.grid);
  }

  get count() { return this.source.count; }

  get height() { return parseFloat(getComputedStyle(this.grid).getPropertyValue('--row')); }

  /** The offset of the page at the top of the view. */
  get offset() { return Math.floor(this.grid.scrollTop * this.scale(this.height) / this.height / pageSize) * pageSize || 0; }

  item(i) { return this.pages.get(Math.floor(i / pageSize))?.[i % pageSize]; }

  /** The path of the active row; empty if that is not known. @returns {string} */
  get cursor() { return this.item(this.active)?.path ?? (this.followed?.index === this.active ? this.followed.path : ''); }

  /**
   * Shows a source, of which one page is at hand. keep says that it is a later state of the one that is shown.
   * @param {{source: Source, items: Item[], revision?: number}} content @param {number} offset @param {boolean} keep
   * @param {number} [position] of the active row's path, if that is known
   */
  show({ source, items, revision = 0 }, offset, keep, position) {
    const path = this.cursor, again = items.findIndex(item => item.path === path);
    Object.assign(this, { source, revision, pages: new Map([[offset / pageSize, items]]), under: new Set(), followed: position === undefined ? null : { index: position, path } });
    if (keep) {
      const active = again < 0 ? position ?? Math.min(this.active, this.count - 1) : offset + again;
      if (path && again < 0 && position === undefined && document.activeElement === this.grid) focusChanged();
      if (this.from >= 0) this.from = Math.min(this.count - 1, Math.max(0, this.from + active - this.active));
      this.active = active;
      if (this.chosen.size) this.prune(items);
    } else {
      Object.assign(this, { active: -1, from: -1, beforeRange: null, chosen: new Map(), selecting: null });
      this.grid.scrollTop = 0;
    }
    this.draw();
    this.on.selected();
  }

  // prune unselects what is gone.
  prune(atHand) {
    const { source } = this;
    this.pruning = absentFrom(source, this.chosen.keys(), atHand).then(absent => {
      if (source !== this.source) return;
      for (const path of absent) for (const paths of [this.chosen, this.beforeRange]) paths?.delete(path);
      this.on.selected();
    }, this.on.failed);
  }

  // need fetches the pages of what is in view, a moment after scrolling rests.
  need(pages) {
    clearTimeout(this.soon);
    if (pages.length) this.soon = setTimeout(() => pages.forEach(page => this.fetch(page)), 40);
  }

  async fetch(page) {
    const { source, pages, under } = this;
    if (pages.has(page) || under.has(page) || under.size >= mostAtOnce) return;
    under.add(page);
    try {
      pages.set(page, await source.page(page * pageSize));
      const far = [...pages.keys()].sort((a, b) => Math.abs(b - page) - Math.abs(a - page));
      for (const other of far.slice(0, Math.max(0, far.length - mostPages))) pages.delete(other);
    } catch (error) {
      return source === this.source && this.on.failed(error);
    } finally {
      under.delete(page);
    }
    this.draw();
  }

  // scale is how many pixels of rows one pixel of the scroll bar stands for.
  scale(height) {
    const all = this.count * height, view = this.grid.clientHeight;
    return all <= tallest ? 1 : (all - view) / (tallest - view);
  }

  draw() {
    const height = this.height;
    this.rows.style.height = `${Math.min(tallest, this.count * height)}px`;
    this.grid.setAttribute('aria-rowcount', this.count);
    const { scrollTop, clientHeight } = this.grid, top = scrollTop * this.scale(height);
    const first = Math.max(0, Math.floor(top / height) - 8), last = Math.min(this.count, Math.ceil((top + clientHeight) / height) + 8);
    const drawn = new Map(), absent = new Set();
    for (let i = first; i < last; i++) {
      const item = this.item(i), key = JSON.stringify([i, item]), chosen = this.chosen.has(item?.path);
      const row = this.drawn.get(key) ?? this.row(item, i);
      drawn.set(key, row);
      row.style.top = `${i * height - top + scrollTop}px`;
      row.classList.toggle('active', i === this.active);
      row.setAttribute('aria-selected', chosen);
      if (item) row.querySelector('input').checked = chosen;
      else absent.add(Math.floor(i / pageSize));
    }
    for (const [key, row] of this.drawn) if (!drawn.has(key)) row.remove();
    [...drawn.values()].forEach((row, i) => { if (this.rows.children[i] !== row) this.rows.insertBefore(row, this.rows.children[i] ?? null); });
    this.drawn = drawn;
    this.grid.removeAttribute('aria-activedescendant');
    if (this.active >= first && this.active < last) this.grid.setAttribute('aria-activedescendant', `row-${this.active}`);
    this.need([...absent]);
    if (this.hasMoved && this.item(this.active)) {
      this.hasMoved = false;
      this.on.moved();
    }
  }

  row(item, i) {
    const row = { role: 'row', id: `row-${i}`, 'aria-rowindex': i + 1 }, cell = (name, ...children) => h('span', { class: name, role: 'gridcell' }, ...children);
    if (!item) return h('div', { ...row, class: 'row waiting' }, cell('name', '…'));
    const folder = item.kind === 'directory', modified = event => event.shiftKey || event.ctrlKey || event.metaKey;
    const then = action => event => { event.preventDefault(); this.grid.focus({ preventScroll: true }); this.go(i); action(item); };
    const onclick = event => {
      if (event.target.closest('a, button, input')) return;
      if (modified(event) || item.restore || event.target.closest('.pick')) this.pick(i, event.shiftKey);
      else then(this.on.choose)(event);
    };
    const onlink = event => {
      if (event.shiftKey) { event.preventDefault(); this.pick(i, true); } else if (!modified(event)) then(this.on.open)(event);
    };
    const ondblclick = event => { if (!item.restore && !event.target.closest('button, .pick') && !(folder && event.target.closest('a'))) this.on.enlarge(item); };
    const glyph = folder ? 'folder' : item.symlink && 'link', note = facts(item.symlink && 'symbolic link', item.note);
    return h('div', { ...row, class: `row${this.fresh.has(item.path) ? ' new' : ''}`, onclick, ondblclick },
      cell('pick', h('input', { type: 'checkbox', tabindex: '-1', 'aria-label': `Select ${item.name}`, onclick: event => this.pick(i, event.shiftKey) })),
      cell('name', h('i', { class: `icon ${glyph || kindOf(item.name)}`, 'aria-hidden': 'true' }, glyph ? icon(glyph) : ending(item.name).slice(0, 3)),
        h('a', { href: item.href, title: item.name, tabindex: '-1', onclick: onlink }, item.name), note && h('small', {}, note),
        item.labels != null && h('span', { class: 'labels' }, showValue(labels, item.labels, false))),
      item.values?.length > 0 && h('span', { class: 'values', role: 'none' },
        ...item.values.map(([name, value]) => h('span', { role: 'gridcell', 'data-name': name }, showValue(name, value, false)))),
      cell('size', folder ? '' : size(item.size)), cell('time', when(item.time)),
      cell('act', item.restore
        ? h('button', { tabindex: '-1', 'aria-label': `Restore ${item.name}`, onclick: item.restore }, 'Restore')
        : h('button', { class: 'quiet bare', tabindex: '-1', 'aria-label': `Details of ${item.name}`, onclick: then(this.on.choose) }, icon('more'))));
  }

  // pick selects a row or takes that back; with a range, all from the last on.
  pick(i, range) {
    const path = this.item(i)?.path;
    if (range && this.from >= 0) this.endRange(i);
    else {
      if (path && !this.chosen.delete(path)) this.chosen.set(path, this.revision);
      [this.from, this.beforeRange] = [i, null];
    }
    this.active = i;
    this.grid.focus({ preventScroll: true });
    this.draw();
    this.on.selected();
  }

  // endRange lets the range end at a row, so it may also shrink.
  endRange(i) {
    this.chosen = new Map(this.beforeRange ??= this.chosen);
    this.select(Math.min(i, this.from), Math.max(i, this.from) + 1);
  }

  // select selects rows, whether or not they are in memory.
  select(from, to) {
    const { chosen, revision } = this, near = to - from <= pageSize ? Array.from({ length: to - from }, (_, i) => this.item(from + i)?.path) : [undefined];
    const add = paths => { for (const path of paths) chosen.set(path, revision); };
    const done = () => { this.draw(); this.on.selected(); };
    if (!near.includes(undefined)) add(near);
    else {
      const selecting = this.selecting = Promise.all([this.source.paths(from, to), this.selecting]).then(([paths]) => add(paths), this.on.failed).then(() => {
        if (this.selecting === selecting) this.selecting = null;
        done();
      });
    }
    done();
  }

  /** Returns the paths that are selected, once all of them are known. @returns {Promise<Map<string, number>>} */
  async selection() {
    await this.selecting;
    await this.pruning;
    return new Map(this.chosen);
  }

  clear() {
    Object.assign(this, { from: -1, beforeRange: null, chosen: new Map(), selecting: null });
    this.draw();
    this.on.selected();
  }

  // go makes a row the active one and brings it into view.
  go(i) {
    this.active = Math.max(0, Math.min(this.count - 1, i));
    const height = this.height, scale = this.scale(height), top = this.active * height, view = this.grid.clientHeight, now = this.grid.scrollTop * scale;
    if (top < now) this.grid.scrollTop = top / scale;
    if (top + height > now + view) this.grid.scrollTop = Math.ceil((top + height - view) / scale);
    this.draw();
  }

  key(event) {
    const item = this.item(this.active), page = Math.max(1, Math.floor(this.grid.clientHeight / this.height) - 1);
    const to = { ArrowDown: this.active + 1, ArrowUp: this.active - 1, PageDown: this.active + page, PageUp: this.active - page, Home: 0, End: this.count - 1 }[event.key];
    if (to !== undefined && this.count) {
      const before = this.active;
      this.hasMoved = true;
      this.go(to);
      if (event.shiftKey && before >= 0) {
        if (!this.beforeRange) this.from = before;
        this.endRange(this.active);
      } else this.beforeRange = null;
    } else if (event.key === 'Enter' && item) (item.restore ?? this.on.open)(item);
    else if (event.key === ' ' && item) this.pick(this.active, event.shiftKey);
    else if (event.key === 'i' && item && !item.restore) this.on.choose(item);
    else if (event.key.toLowerCase() === 'a' && (event.ctrlKey || event.metaKey)) this.select(0, this.count);
    else if (event.key === 'Escape' && (this.chosen.size || this.selecting)) { event.stopPropagation(); this.clear(); }
    else if (['Delete', 'F2', 'Backspace'].includes(event.key)) this.on.menu(event.key, item);
    else return;
    event.preventDefault();
  }
}
