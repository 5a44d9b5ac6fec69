// The one way in which the page changes anything. An action finds out what has become of the chosen files, asks its
// question about one revision, and sends that revision along. The commit refuses if anything that the question was about has
// changed since, and the page then says what, and asks again. Each request has a key, so that it can be repeated safely.
import { Problem, address, client } from './api.js';
import { cancelButton, count, h, modal, say, sayBusy } from './dom.js';
import { explain, isInterruption, isUnreachable } from './errors.js';
import { once } from './gate.js';
import { join, nameOf, parentOf } from './state.js';

/** @typedef {import('../../../../client/typescript/src/index.js').Meanwhile} Meanwhile */
/**
 * @typedef {object} Choice what the user has chosen
 * @property {Map<string, number>} paths each with the revision that was shown then
 * @property {(paths: string[]) => Promise<string[]>} [stillFound] leaves out what the search has ceased to find
 * @property {() => Promise<Set<string>>} [excludedFolders] see search.js
 *
 * @typedef {{paths: string[], seen: number}} Subject what was chosen, by its paths in the revision seen
 * @typedef {{title: string, body: import('./dom.js').Child[], buttons: HTMLElement[], opened?: () => void}} Question
 * @typedef {(method: string, url: string, body?: object, headers?: Record<string, string>) => Promise<Response>} Write
 *
 * @typedef {object} Action
 * @property {string} name
 * @property {Choice} [choice]
 * @property {(subject: Subject) => Question | null | Promise<Question | null>} ask null if there is nothing to ask
 * @property {(subject: Subject, write: Write, answer: string) => Promise<string>} run returns what to tell; answer is a button's value
 * @property {boolean} [hasInput] the question comes back after any failure, so that nothing typed is lost
 * @property {() => void} [undone]
 */

// What one request takes.
const mostPaths = 4096, mostCharacters = 2e6;
const repeatPauses = [200, 1000, 3000]; // milliseconds
const mostNamed = 5;

/** @param {string[]} paths */
export function* batches(paths, most = mostPaths) {
  for (let start = 0, end = 0; start < paths.length; start = end) {
    for (let characters = 0; end < paths.length && end - start < most && characters < mostCharacters; end++) characters += paths[end].length;
    yield paths.slice(start, end);
  }
}

/** Returns the choice of one path. @param {string} path @param {number} revision @returns {Choice} */
export const choiceOf = (path, revision) => ({ paths: new Map([[path, revision]]) });

/** @param {string[]} paths */
export const describe = paths => (paths.length === 1 ? nameOf(paths[0]) || 'everything' : count(paths.length, 'item'));

/** Names the first of some paths. @param {string[]} paths @param {number} [total] of which they are the first */
export function namesOf(paths, total = paths.length) {
  const named = paths.slice(0, mostNamed).map(path => `“${nameOf(path)}”`);
  return `${named.join(', ')}${total > named.length ? ` and ${(total - named.length).toLocaleString()} more` : ''}`;
}

/** Sends a request that changes something, and repeats it if the answer is lost. @type {Write} */
async function send(method, url, body, headers) {
  const key = crypto.getRandomValues(new Uint32Array(4)).join('-');
  const request = { method, body: JSON.stringify(body), headers: { ...headers, 'Content-Type': 'application/json', 'Idempotency-Key': key } };
  for (let tries = 0; ; tries++) {
    try {
      const answer = await client.request(url, request);
      await answer.clone().arrayBuffer().catch(() => { throw new Problem(0, null); });
      return answer;
    } catch (error) {
      if (isUnreachable(error) && tries < repeatPauses.length) await new Promise(resolve => setTimeout(resolve, repeatPauses[tries]));
      else if (tries > 0 && isInterruption(error)) throw new Error(`${explain(error)} The change may have been made: look before you try again.`, { cause: error });
      else throw error;
    }
  }
}

/** @param {Response} answer */
const commitOf = answer => Number(answer.headers.get('Stardust-Commit'));

/**
 * Makes a folder in the one that was seen, wherever that is now. Returns a path that it has in a revision, and whether it is new.
 * @param {string} path @param {number} seen
 */
export async function makeFolder(path, seen, write = send) {
  const answer = await write('PUT', address('directories', path), undefined, { 'Stardust-Seen': String(seen) });
  if (answer.status !== 201) return { path, seen, isNew: false };
  return { path: join(decodeURIComponent(answer.headers.get('Stardust-Path') ?? '')), seen: commitOf(answer), isNew: true };
}

/** Says what has happened to any number of paths since a revision. @param {string[]} paths @param {number} seen @returns {Promise<Meanwhile>} */
export async function meanwhile(paths, seen, beneath = false) {
  /** @type {Meanwhile[]} */
  const parts = [];
  for (const part of batches(paths)) parts.push(await client.meanwhile(part, seen, { beneath }));
  return merged(parts);
}

/** @param {Meanwhile[]} parts @returns {Meanwhile} */
function merged(parts) {
  /** @type {Record<string, number>} */
  const counts = {};
  for (const [action, n] of parts.flatMap(part => Object.entries(part.counts))) counts[action] = (counts[action] ?? 0) + n;
  return {
    revision: Math.min(...parts.map(part => part.revision)), unknown: parts.some(part => part.unknown), counts,
    changes: parts.flatMap(part => part.changes), beneath: parts.flatMap(part => part.beneath),
  };
}

const verbs = { created: 'added', changed: 'changed', replaced: 'replaced', moved: 'moved', removed: 'deleted' };

/** Tells changes in a sentence; empty if there are none. @param {Meanwhile} report */
function newsOf({ unknown, changes, beneath, counts }) {
  if (unknown) return 'This page was out of date, so look again.';
  const parts = Object.entries(verbs).flatMap(([action, verb]) => {
    const own = changes.filter(change => change.action === action), total = own.length + (counts[action] ?? 0), [{ path = '', to = '' } = {}] = own;
    const paths = [...own, ...beneath.filter(change => change.action === action)].map(change => change.path);
    if (total === 1 && to) return `${namesOf(paths)} was ${parentOf(to) === parentOf(path) ? `renamed to ${namesOf([to])}` : `moved to ${to}`}`;
    return total === 0 ? [] : `${namesOf(paths, total)} ${total === 1 ? 'was' : 'were'} ${verb}`;
  });
  return parts.length > 0 ? `Meanwhile, ${parts.join('; ')}.` : '';
}

/** Follows what was chosen to the latest revision, and leaves out what is gone. @param {Choice} choice @returns {Promise<Subject & {news: string}>} */
async function review({ paths: chosen, stillFound }) {
  if (chosen.size === 0) return { paths: [], seen: 0, news: '' };
  const parts = [];
  for (const [seen, group] of Map.groupBy(chosen.keys(), path => chosen.get(path) ?? 0)) parts.push(await meanwhile(group, seen));
  const report = merged(parts), changes = new Map(report.changes.map(change => [join(change.path), change]));
  const there = [...new Set([...chosen.keys()].filter(path => changes.get(path)?.action !== 'removed').map(path => join(changes.get(path)?.to ?? path)))];
  const paths = stillFound && (changes.size > 0 || report.unknown) ? await stillFound(there) : there;
  const lost = paths.length < there.length ? ` The search no longer finds ${count(there.length - paths.length, 'item')}, so that is left out.` : '';
  return { paths, seen: report.revision, news: newsOf(report) + lost };
}

/** Shows a question, and returns the value of the button that answers it; empty for none. @param {Question} question @param {string} notice */
async function pose({ title, body, buttons, opened }, notice) {
  const closed = modal(title, Boolean(notice) && h('p', { class: 'bad', role: 'alert' }, notice), ...body, h('div', { class: 'buttons' }, cancelButton(), ...buttons));
  opened?.();
  const answer = await closed;
  return answer === 'cancel' ? '' : answer;
}

/** Returns a button that answers a question with its label. @param {string} label */
export const answerButton = (label, classes = 'primary') => h('button', { class: classes, value: label }, label);

/** Takes back the commits of an action. @param {number[]} commits @param {Action} action */
const takeBack = (commits, action) => perform({
  name: 'take back',
  ask: () => null,
  async run(_, write) {
    sayBusy('Undoing…');
    for (const revision of commits.toReversed()) await write('POST', 'v1/undo', { revision, run: true });
    action.undone?.();
    return 'Undone';
  },
}, String(commits), false);

/**
 * Carries out an action, and returns whether it was done.
 * @param {Action} action @param {string} [target] tells it from others of its name, which may run meanwhile
 */
export async function perform(action, target = action.choice?.paths.keys().next().value ?? '', offersUndo = true) {
  const { choice = { paths: new Map() } } = action;
  /** @type {number[]} */
  const commits = [];
  /** @type {Write} */
  const write = async (...request) => {
    const answer = await send(...request);
    if (commitOf(answer)) commits.push(commitOf(answer));
    return answer;
  };
  /** @param {string} text */
  const tell = text => text && say(text, offersUndo && commits.length > 0 ? () => takeBack(commits, action) : null);

  return await once(`${action.name} ${target}`, async () => {
    let subject = await review(choice), notice = subject.news;
    while (subject.paths.length > 0 || choice.paths.size === 0) {
      const question = await Promise.resolve(action.ask(subject)).catch(error => { throw notice ? new Error(`${notice} ${explain(error)}`) : error; });
      const answer = question ? await pose(question, notice) : '';
      if (question && !answer) return false;
      try {
        tell(await action.run(subject, write, answer));
        return true;
      } catch (error) {
        const refusal = error instanceof Problem ? error.meanwhile : undefined;
        notice = refusal ? newsOf(refusal) : explain(error);
        if (commits.length > 0 || !question || !refusal && !action.hasInput) {
          tell(commits.length > 0 ? `Only a part was done. ${notice}` : notice);
          return false;
        }
        const { paths, seen } = subject, again = review({ ...choice, paths: new Map(paths.map(path => [path, seen])) });
        subject = await again.catch(() => ({ paths, seen, news: '' })); // the next try says what is wrong
        if (!refusal) notice = `${notice} ${subject.news}`;
        else if (subject.news.startsWith(notice)) notice = subject.news;
        say('');
      }
    }
    say(`${notice} Nothing was changed.`);
    return false;
  }) ?? false;
}

/**
 * Sends any number of paths in requests, and says how far that has come.
 * @param {string} doing @param {string[]} paths @param {(paths: string[]) => Promise<unknown>} request @param {number} [most] paths in one request
 */
export async function inBatches(doing, paths, request, most) {
  let done = 0;
  for (const part of batches(paths, most)) {
    sayBusy(`${doing} ${done ? `${done.toLocaleString()} of ` : ''}${describe(paths)}…`);
    await request(part);
    done += part.length;
  }
}
