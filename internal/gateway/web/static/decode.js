// Bytes as text. Only Unicode can be recognized, so the reader names any other encoding.
import { h } from './dom.js';

/** The names that people know, by the labels of TextDecoder. */
const encodings = Object.entries({
  'windows-1252': 'Western (Windows-1252)', macintosh: 'Western (Macintosh)', 'windows-1250': 'Central European (Windows-1250)',
  'iso-8859-2': 'Central European (ISO 8859-2)', 'windows-1254': 'Turkish (Windows-1254)', 'windows-1257': 'Baltic (Windows-1257)',
  'windows-1251': 'Cyrillic (Windows-1251)', ibm866: 'Cyrillic (DOS 866)', 'koi8-u': 'Cyrillic (KOI8)', 'windows-1253': 'Greek (Windows-1253)',
  'windows-1255': 'Hebrew (Windows-1255)', 'windows-1256': 'Arabic (Windows-1256)', 'windows-874': 'Thai (Windows-874)',
  shift_jis: 'Japanese (Shift_JIS)', 'euc-jp': 'Japanese (EUC-JP)', gbk: 'Chinese (GBK)', big5: 'Chinese (Big5)', 'euc-kr': 'Korean (EUC-KR)',
  'utf-8': 'Damaged UTF-8',
});

/**
 * Returns some bytes as text, or null if they are none.
 * @param {Uint8Array} bytes @param {boolean} cut they are only the beginning of a file, and may end within a character
 * @returns {{text: string, needsEncoding?: boolean} | null}
 */
export function decode(bytes, cut) {
  const form = { 0xfffe: 'utf-16le', 0xfeff: 'utf-16be' }[bytes[0] << 8 | bytes[1]] ?? 'utf-8';
  try {
    const text = new TextDecoder(form, { fatal: true }).decode(bytes, { stream: cut });
    return text.includes('\0') ? null : { text };
  } catch {
    if (bytes.some(byte => byte < 9 || byte > 13 && byte < 26)) return null; // no text has these control characters
    return { text: new TextDecoder(sessionStorage.encoding ?? form).decode(bytes, { stream: cut }), needsEncoding: true };
  }
}

/** Says that a text is not Unicode, and offers the encodings. The choice lasts as long as the tab. @param {() => unknown} redraw */
export function encodingMenu(redraw) {
  const menu = h('select', { 'aria-label': 'Encoding' }, ...encodings.map(([value, name]) => h('option', { value }, name)));
  menu.value = sessionStorage.encoding ?? '';
  menu.onchange = async () => {
    const place = menu.closest('.preview, dialog');
    sessionStorage.encoding = menu.value;
    await redraw();
    place?.querySelector('select')?.focus();
  };
  return h('label', { class: 'encoding' }, 'This is not UTF-8. Choose its encoding:', menu);
}
