// The cells of CSV and TSV as spreadsheets save them. Papa Parse finds the separator, and splits the text.

/** @typedef {{data: string[][], errors: {row?: number}[], meta: {delimiter: string}}} Parsed */
/** @typedef {{parse(text: string, options: object): Parsed}} Papa */

// Excel's first line, which it may have saved again with quotes or empty cells.
const declaration = /^("?)sep=(.)\1[\t;, ]*(?:\n|$)/i;

const mostSampled = 64 << 10, mostSampledLines = 20; // characters and lines that decide the separator

/** @param {string} cell */
const filled = cell => cell.trim() !== '';

/** The separator of a table with one column: a character that no text has. */
export const noSeparator = '\x1f';

const decimal = /^[-+]?\d[\d.]*(,\d+)?$/, writesDecimalComma = (1.5).toLocaleString().includes(',');

/** Returns the separators that a table's first lines suggest; none if that is left to Papa. @param {string[]} lines without their quoted parts */
function candidates([head = '', ...rest]) {
  // Papa would prefer the comma, which also divides numbers such as 1,5, to the separator in the first line.
  const others = ['\t', ';', '|'], inHead = others.filter(one => head.includes(one));
  if (inHead.length > 0) return inHead;
  const isHeadDivided = head.includes(',') && rest.every(line => line.split(',').length === head.split(',').length);
  const isColumn = rest.every(line => decimal.test(line)) && (!head.includes(',') || decimal.test(head) && writesDecimalComma);
  if (isColumn) return [noSeparator];
  return isHeadDivided ? [] : others.filter(one => rest.filter(line => line.includes(one)).length > rest.length / 2); // the first line is a title
}

/**
 * Returns the first rows of a table, without empty ones. misquoted says that a quote is not
 * closed or stands in a wrong place, so that cells may have run together.
 * @param {Papa} papa @param {string} source @param {{cut: boolean, most: number, separator?: string}} options cut says that the text is only its beginning
 * @returns {{rows: string[][], misquoted: boolean, separator: string}}
 */
export function readRows(papa, source, { cut, most, separator }) {
  let text = source.replace(/\r\n?/g, '\n');
  if (text.endsWith('\x1a')) text = text.slice(0, -1); // the end of a file under DOS
  const declared = declaration.exec(text);
  text = text.slice(declared?.[0].length ?? 0);
  const lines = text.slice(0, mostSampled).replace(/"[^"]*"/g, '').split('\n').filter(filled).slice(0, mostSampledLines);
  const given = separator ?? declared?.[2], likely = given ? [given] : candidates(lines);
  if (/^[^,]*(, [^,]*)+$/.test(lines[0] ?? '') && (likely[0] ?? ',') === ',') text = text.replace(/("[^"]*"|,) */g, '$1'); // a space would hide an opening quote

  const { data, errors, meta } = papa.parse(text, { delimiter: likely.length === 1 ? likely[0] : '', delimitersToGuess: likely[0] && likely, newline: '\n', skipEmptyLines: true });
  if (cut && data.length > 1) data.pop(); // it may lack its end
  const rows = data.filter(row => row.some(filled)).slice(0, most);
  const width = Math.max(0, ...rows.map(row => row.findLastIndex(filled) + 1));
  return { rows: rows.map(row => row.slice(0, width)), misquoted: errors.some(({ row = data.length }) => row < data.length), separator: meta.delimiter };
}
