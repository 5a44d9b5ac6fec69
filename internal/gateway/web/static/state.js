// Where the page is, which its address says, and what its user may do.

/**
 * @typedef {object} Place
 * @property {string} path the folder, without a slash at either end
 * @property {number} at its revision; 0 is the present
 * @property {string} query what is searched for beneath it
 * @property {boolean} deleted what was deleted beneath it is shown instead
 * @property {string} open the path whose details are shown; empty for none
 */

/** @type {Place} */
export const place = { path: '', at: 0, query: '', deleted: false, open: '' };

/** What the server grants. A link to one revision has it as bound; whole is false within a root, and home names that root. */
export const user = { name: '', write: false, whole: true, bound: 0, home: 'Home', database: '', isLeaving: false, link: /\/s\/[^/]+\/$/.test(location.pathname) };

/** Returns the revision at which the further pages of a listing are read. A link shows no earlier one. @param {number} first that of the first page */
export const pagedAt = first => (user.link ? user.bound : first);

/** Reports whether what is shown can be changed. */
export const editable = () => user.write && !place.at && !place.deleted;

/** @param {string[]} parts */
export const join = (...parts) => parts.flatMap(part => part.split('/')).filter(Boolean).join('/');
/** @param {string} path */
export const parentOf = path => path.slice(0, Math.max(0, path.lastIndexOf('/')));
/** @param {string} path */
export const nameOf = path => path.slice(path.lastIndexOf('/') + 1);
/** Reports whether a path is a folder's, or beneath it. @param {string} path @param {string} folder */
export const within = (path, folder) => !folder || `${path}/`.startsWith(`${folder}/`);

/** The address of a file or folder. @param {string} path */
export const addressOf = (path, at = place.at) => `#/${path.split('/').map(encodeURIComponent).join('/')}${at ? `?at=${at}` : ''}`;

/** @param {Place} to @param {boolean} isFile the open path is a file, which has an address of its own */
function address(to, isFile) {
  if (isFile && !to.query && !to.deleted && parentOf(to.open) === to.path) return addressOf(to.open, to.at);
  const given = Object.entries({ at: to.at, search: to.query, deleted: to.deleted, open: to.open }).filter(([, value]) => value);
  const query = String(new URLSearchParams(given.map(([name, value]) => [name, String(value)])));
  return addressOf(to.path, 0) + (query && `?${query}`);
}

/** Reads the address, whose path may be a file's. @returns {Place} */
export function addressed() {
  const [path, ...rest] = location.hash.slice(1).split('?'), query = new URLSearchParams(rest.join('?'));
  /** @param {string} name */
  const decode = name => { try { return decodeURIComponent(name); } catch { return name; } }; // a typed % stands for itself
  const at = /^\d{1,15}$/.test(query.get('at') ?? '') ? Number(query.get('at')) : 0;
  return { path: join(...path.split('/').map(decode)), at: user.link ? user.bound : at, query: query.get('search') ?? '', deleted: query.has('deleted'), open: join(query.get('open') ?? '') };
}

/** Makes a place the page's, and has it shown. @param {Place} to */
export function arrive(to) {
  const detail = { ...place };
  Object.assign(place, to);
  document.dispatchEvent(new CustomEvent('place', { detail }));
}

/** Changes the place and the address. @param {Partial<Place>} changes */
export function go(changes, { replace = false, isFile = false } = {}) {
  const to = { ...place, ...changes }, next = address(to, isFile);
  const opened = Boolean(to.open) && (replace ? history.state?.opened : !place.open && to.path === place.path);
  history[replace || next === location.hash ? 'replaceState' : 'pushState']({ opened }, '', next);
  arrive(to);
}

/** Shows a folder. @param {string} path */
export const enter = (path, at = place.at) => go({ path, at, query: '', deleted: false, open: '' });

/** Shows details. Back closes them, however many were looked at. @param {string} path @param {boolean} isFile */
export const open = (path, isFile) => go({ open: path }, { replace: Boolean(place.open), isFile });
