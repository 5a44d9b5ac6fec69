// Bytes as text, in the encodings in which editors and spreadsheets save it.
import { decodeAs, guessCodePage } from './codepage.js';

/** @typedef {import('./codepage.js').CodePage} CodePage */

/** Returns the label of the form of Unicode that some bytes may be in. @param {Uint8Array} bytes */
function unicodeForm(bytes) {
  const mark = bytes[0] << 8 | bytes[1];
  if (mark === 0xfffe) return 'utf-16le';
  if (mark === 0xfeff) return 'utf-16be';

  // Without a mark, UTF-16 shows by its ASCII characters, which are half zeros.
  const start = bytes.subarray(0, 512);
  /** @param {number} parity */
  const zeros = parity => start.filter((byte, i) => byte === 0 && i % 2 === parity).length;
  const many = Math.max(2, start.length / 4);
  if (zeros(1) > many && zeros(0) === 0) return 'utf-16le';
  if (zeros(0) > many && zeros(1) === 0) return 'utf-16be';
  return 'utf-8';
}

/** Reports whether a text has control characters that no text file has. @param {string} text */
const hasControls = text => [...text].some(character => character < '\t' || character > '\r' && character < '\x1a');

/** @param {Uint8Array} bytes @param {boolean} cut */
function isUTF8(bytes, cut) {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: cut });
    return true;
  } catch {
    return false;
  }
}

/** Reports whether a text that was read as UTF-8 is that, but for a few damaged bytes. @param {string} text */
function mostlyUTF8(text) {
  const beyondASCII = text.match(/[\u0080-\uffff]/g) ?? [];
  return beyondASCII.filter(character => character === '\ufffd').length <= beyondASCII.length / 10;
}

/**
 * Returns some bytes as text, or null if they are none. The result has a code page unless they are Unicode.
 * @param {Uint8Array} bytes
 * @param {boolean} cut they are only the beginning of a file, and may end within a character
 * @param {CodePage} [chosen] takes the place of the guess
 * @returns {{text: string, codePage?: CodePage} | null}
 */
export function decode(bytes, cut, chosen) {
  const form = unicodeForm(bytes);
  const text = new TextDecoder(form).decode(bytes, { stream: cut });
  if (form !== 'utf-8') return hasControls(text) ? null : { text };
  const marked = bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf;
  if (marked || isUTF8(bytes, cut) || mostlyUTF8(text)) return text.includes('\0') ? null : { text };
  if (hasControls(text)) return null;
  const codePage = chosen ?? guessCodePage(bytes);
  return { text: decodeAs(bytes, codePage, cut), codePage };
}
