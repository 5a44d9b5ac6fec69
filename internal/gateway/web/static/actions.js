// Making, renaming, deleting, moving and copying. Each returns whether it was done.
import { client } from './api.js';
import { answerButton, batches, describe, inBatches, makeFolder, perform } from './change.js';
import { checkName, count, faultLine, h, put, say, submitButton } from './dom.js';
import { endingLinks } from './links.js';
import { folderPicker } from './picker.js';
import { warning } from './reading.js';
import { go, join, nameOf, parentOf, place, within } from './state.js';

/** @typedef {import('./change.js').Choice} Choice */

const patience = 400; // milliseconds, after which the page says what it waits for

/** Returns the folder among some that a path lies beneath; empty if none. @param {string} path @param {Set<string>} folders @returns {string} */
const folderAbove = (path, folders) => path && (folders.has(parentOf(path)) ? parentOf(path) : folderAbove(parentOf(path), folders));

/** Leaves out the paths that lie beneath others, as those of a search may. @param {string[]} paths */
export function outermost(paths) {
  const all = new Set(paths);
  return paths.filter(path => !folderAbove(path, all));
}

/**
 * Describes paths for a question, with the number of files that they take along.
 * @param {string[]} paths none lies beneath another @param {number} at
 */
async function describeWithContents(paths, at) {
  let files = 0, folders = 0, filesBeneath = 0;
  const slow = setTimeout(() => say('Counting the files…'), patience);
  try {
    for (const part of batches(paths)) {
      const counted = await client.tally(part, at);
      files += counted.files;
      folders += counted.directories;
      filesBeneath += counted.filesBeneath;
    }
  } finally {
    clearTimeout(slow);
  }
  const name = paths.length === 1 && nameOf(paths[0]);
  if (folders === 0) return name || count(files, 'file');
  if (files === 0) return `${name || count(folders, 'folder')} with ${count(filesBeneath, 'file')}`;
  if (filesBeneath === 0) return `${count(files, 'file')} and ${count(folders, 'folder')}`;
  return `${count(files + filesBeneath, 'file')} (${filesBeneath.toLocaleString()} of them in ${count(folders, 'folder')})`;
}

/** Closes the details if they show something at or beneath some paths. @param {string[]} paths */
function closeDetails(paths) {
  if (place.open && paths.some(path => within(place.open, path))) go({ open: '' }, { replace: true });
}

/** Returns a field for a name, and what asks for that name. @param {string} title @param {string} value @param {string} label of the button */
function nameField(title, value, label) {
  const fault = faultLine(), input = h('input', { 'aria-label': title, value, spellcheck: 'false', oninput: () => put(fault) });
  const opened = () => input.setSelectionRange(0, input.value.lastIndexOf('.') > 0 ? input.value.lastIndexOf('.') : input.value.length);
  /** @param {import('./dom.js').Child} [note] */
  const question = note => ({ title, body: [input, note, fault], buttons: [submitButton(label, fault, async () => checkName(input.value))], opened });
  return { input, question };
}

/** @param {number} seen the revision that the list shows */
export function newFolder(seen) {
  const { path } = place, { input, question } = nameField('New folder', '', 'Make');
  return perform({
    name: 'new folder', hasInput: true,
    ask: () => question(),
    async run(_, write) {
      const { isNew } = await makeFolder(join(path, input.value), seen, write);
      if (!isNew) throw new Error(`A folder named “${input.value}” is there already.`);
      return `Made ${input.value}`;
    },
  });
}

/** Returns the new path; empty if there is none. @param {Choice} choice */
export async function rename(choice) {
  const [chosen] = choice.paths.keys(), { input, question } = nameField('Rename', nameOf(chosen), 'Rename');
  let from = '', to = '', isFile = false;
  /** @param {string} was @param {string} is */
  const follow = (was, is) => { if (place.open === was) go({ open: is }, { replace: true, isFile }); };
  const isDone = await perform({
    name: 'rename', choice, hasInput: true,
    ask: async ({ paths }) => question(await endingLinks(paths, false)),
    async run({ paths, seen }, write) {
      [from, to] = [paths[0], join(parentOf(paths[0]), input.value)];
      if (to === from) return '';
      isFile = (await (await write('POST', 'v1/move', { from, to, seen })).json()).kind === 'file';
      follow(chosen, to);
      return `Renamed to ${nameOf(to)}`;
    },
    undone: () => follow(to, from),
  });
  return isDone ? to : '';
}

/** Leaves out the results in the folders that their search leaves out, and says so. @param {string[]} chosen @param {Choice} choice */
async function spare(chosen, { excludedFolders }) {
  const folders = await excludedFolders?.() ?? new Set(), above = chosen.map(path => folderAbove(path, folders));
  const paths = chosen.filter((_, i) => !above[i]), [first, ...others] = new Set(above.filter(Boolean));
  const note = first && `Not deleted: ${count(chosen.length - paths.length, 'file')} in “${nameOf(first)}”` +
    `${others.length ? ` and ${count(others.length, 'other folder')}` : ''}, which the search leaves out.`;
  if (paths.length === 0) throw new Error(note);
  return { paths: outermost(paths), note };
}

/** @param {Choice} choice */
export function remove(choice) {
  /** @type {string[]} */
  let asked = [];
  return perform({
    name: 'delete', choice,
    async ask({ paths, seen }) {
      const { paths: left, note = '' } = await spare(paths, choice);
      asked = left;
      return {
        title: `Delete ${await describeWithContents(asked, seen)}?`, buttons: [answerButton('Delete', 'primary danger')],
        body: [warning(), await endingLinks(asked, true), h('p', {}, `${note} What you delete can be restored from Deleted, for as long as the history is kept.`)],
      };
    },
    async run({ seen }, write) {
      const { paths } = await spare(asked, choice); // the commit does not check the folders above
      await inBatches('Deleting', paths, part => write('POST', 'v1/remove', { paths: part, recursive: true, seen }));
      closeDetails(paths);
      return `Deleted ${describe(paths)}`;
    },
  });
}

/** Results come from many folders, so their names may be equal. */
const freeNamesNote = () => Boolean(place.query) && h('p', {}, 'A name that is taken gets a number.');

/** @param {Choice} choice */
export function move(choice) {
  const freeNames = Boolean(place.query), picker = folderPicker(place.path);
  return perform({
    name: 'move', choice, hasInput: true,
    async ask({ paths, seen }) {
      const moving = outermost(paths);
      return picker.question(`Move ${await describeWithContents(moving, seen)}`, 'Move here', new Set(moving), freeNamesNote(), await endingLinks(moving, false));
    },
    async run({ paths: chosen, seen }, write) {
      const paths = outermost(chosen), to = picker.destination();
      await inBatches('Moving', paths, part => write('POST', 'v1/move-into', { paths: part, seen, freeNames, ...to }));
      closeDetails(paths);
      return `Moved ${describe(paths)} to ${picker.name()}`;
    },
  });
}

/** @param {Choice} choice */
export function copy(choice) {
  const { at, query } = place, picker = folderPicker(place.path);
  /** The past does not change, so what was chosen there needs no check. @param {string[]} paths */
  const sources = paths => outermost(at ? [...choice.paths.keys()] : paths);
  return perform({
    name: 'copy', choice: at ? undefined : choice, hasInput: true,
    ask: async ({ paths, seen }) => picker.question(`Copy ${await describeWithContents(sources(paths), at || seen)}`, 'Copy here', null, freeNamesNote()),
    async run({ paths: chosen, seen }, write) {
      const paths = sources(chosen), to = picker.destination(), freeNames = Boolean(query) || paths.every(path => parentOf(path) === to.into);
      await inBatches('Copying', paths, part => write('POST', 'v1/copy-into', { paths: part, at, seen, freeNames, ...to }));
      return `Copied ${describe(paths)} to ${picker.name()}`;
    },
  });
}
