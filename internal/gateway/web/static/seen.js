// An action is for the files that were on the screen. By the time of the action, their paths may be those of others.
import { client } from './api.js';
import { join, nameOf } from './state.js';

/**
 * @typedef {object} Seen what was shown when some paths were chosen
 * @property {number} revision 0 for the past, which does not change
 * @property {(paths: string[]) => Promise<string[]>} [stillFound] leaves out what the search has ceased to find
 * @property {() => Promise<Set<string>>} [excludedFolders] see search.js
 */

// What one request takes.
export const mostPaths = 4096;
const mostCharacters = 2e6;

/** @param {string[]} paths */
export function* batches(paths, most = mostPaths) {
  for (let start = 0, end = 0; start < paths.length; start = end) {
    for (let characters = 0; end < paths.length && end - start < most && characters < mostCharacters; end++) characters += paths[end].length;
    yield paths.slice(start, end);
  }
}

/** Returns where what was seen at some paths is now. @param {string[]} paths at most one batch @param {Seen} seen */
export const locate = async (paths, { revision }) => (revision ? (await client.locate(paths, revision)).map(path => join(path)) : paths);

/** Returns the paths that still count once a question is answered. It throws if one was moved. @param {string[]} chosen @param {Seen} seen */
export async function recheck(chosen, seen) {
  const paths = await seen.stillFound?.(chosen) ?? chosen;
  for (const part of batches(paths)) {
    const now = await locate(part, seen), moved = part.find((path, i) => path !== now[i]);
    if (moved) throw new Error(`“${nameOf(moved)}” was moved or renamed meanwhile, so nothing was changed.`);
  }
  return paths;
}
