// The gate that all input passes. The page changes faster than a person can react, so the second half of a double click, or
// a click that was aimed at something else, would reach a control that nobody has seen. The gate drops:
//
//   - a click on a control that has just come under the resting pointer, and Enter on one that has just got the focus;
//   - a second click or Enter in quick succession, unless the control is meant for that;
//   - an action that is running already;
//   - a drop of something that was dragged out of the page.
//
// A control to which the user moves the pointer works at once, and so does Escape.

const settling = 600; // milliseconds; a little more than a slow double click
const controls = 'button, a, input, select, label, summary, [role=option], .row';
/** Controls that people press several times on purpose. */
const repeatable = 'input[type=checkbox], input[type=range], input[type=date], select, label, [data-repeats]';
const ownDrag = 'application/x-stardust-page';

/** @type {{x: number, y: number} | null} */
let pointer = null;
/** What is under the pointer, with the times at which it came there by itself and was last clicked. */
let aim = { meaning: '', arrived: -Infinity, clicked: -Infinity };
/** The same times for what has the focus. */
let focus = { arrived: -Infinity, pressed: -Infinity };
/** @type {EventTarget | null} */
let lastClicked = null;

/** Tells a control from others, and from itself once it stands for something else. One that is drawn anew stays the same. @param {Element | null} element */
function meaningOf(element) {
  const control = element?.closest(controls);
  if (!control) return '';
  const subject = control.closest('li, .row, .upload, .when') ?? control.closest('dialog')?.querySelector('h2#question');
  return JSON.stringify([control.tagName, control.id, control.ariaLabel ?? control.textContent, subject?.textContent]);
}

/** Notes what is under the pointer. @param {boolean} isSteered the user has brought it there */
function look(isSteered) {
  const meaning = pointer ? meaningOf(document.elementFromPoint(pointer.x, pointer.y)) : '';
  if (meaning !== aim.meaning) aim = { meaning, arrived: isSteered ? -Infinity : performance.now(), clicked: -Infinity };
}

/** @param {PointerEvent} event */
function track({ clientX: x, clientY: y, type }) {
  const hasMoved = x !== pointer?.x || y !== pointer?.y; // a browser also reports what comes under a resting pointer
  pointer = { x, y };
  look(hasMoved || type === 'pointerdown');
}

/** @param {Event} event */
function drop(event) {
  event.preventDefault();
  event.stopImmediatePropagation();
}

/** @param {Event} event @param {string} selector */
const isOn = ({ target }, selector) => target instanceof Element && Boolean(target.closest(selector));

/** Reports whether a click has another control under it than the user has aimed at. @param {MouseEvent} event */
const isAstray = ({ timeStamp, detail }) => timeStamp - aim.arrived < settling || detail > 1 && aim.clicked === -Infinity;

/** @param {MouseEvent} event */
function click(event) {
  if (event.detail === 0) return; // it comes from a key, which has passed the gate
  // A double click belongs to what its first click was on. The browser's own event goes by the second one.
  if (event.detail === 2) lastClicked?.dispatchEvent(new MouseEvent('dblclick', { bubbles: true }));
  const isRepeat = event.detail > 1 || event.timeStamp - aim.clicked < settling;
  if (isOn(event, controls) && (isAstray(event) || isRepeat && !isOn(event, repeatable))) return drop(event);
  aim.clicked = performance.now();
  if (event.detail === 1) lastClicked = event.target;
}

function forgetFocus() { focus = { arrived: -Infinity, pressed: -Infinity }; }

/** @param {KeyboardEvent} event */
function key(event) {
  const activates = event.key === 'Enter' && !event.isComposing || event.key === ' ' && isOn(event, 'button');
  if (!activates) return forgetFocus(); // whoever types or moves on has seen where the focus is
  const isRepeat = event.repeat || event.timeStamp - focus.pressed < settling;
  if (event.timeStamp - focus.arrived < settling || isRepeat && !isOn(event, '[data-repeats]')) return drop(event);
  focus.pressed = performance.now();
}

/** Says that the page has put something under the focus which the user has yet to read. */
export function focusChanged() { focus.arrived = performance.now(); }

/** @type {Set<string>} */
const running = new Set();

/** Runs an action unless one of the same name is running. @template T @param {string} name @param {() => Promise<T>} action */
export async function once(name, action) {
  if (running.has(name)) return undefined;
  running.add(name);
  try {
    return await action();
  } finally {
    running.delete(name);
  }
}

/** Reports whether a drag brings files from outside. A browser makes a file of a picture that is dragged. @param {DragEvent} event */
export const bringsFiles = ({ dataTransfer }) => Boolean(dataTransfer?.types.includes('Files') && !dataTransfer.types.includes(ownDrag));

export function guardInput() {
  const first = { capture: true };
  for (const type of /** @type {const} */ (['pointerover', 'pointermove', 'pointerdown'])) addEventListener(type, track, first);
  addEventListener('wheel', () => { pointer = null; look(true); }, { capture: true, passive: true }); // scrolling is steering
  new MutationObserver(() => look(false)).observe(document.body, { subtree: true, childList: true, attributeFilter: ['hidden', 'open', 'class'] });
  addEventListener('mousedown', event => { // which would take the focus from a dialog that has just opened
    if (event.detail === 1) lastClicked = null;
    if (isAstray(event) && isOn(event, `${controls}, dialog`) && !isOn(event, 'input')) event.preventDefault();
  }, first);
  addEventListener('click', click, first);
  addEventListener('dblclick', event => { if (event.isTrusted) drop(event); }, first);
  addEventListener('keydown', key, first);
  addEventListener('input', forgetFocus, first);
  addEventListener('dragstart', event => event.dataTransfer?.setData(ownDrag, 'true'), first);
}
