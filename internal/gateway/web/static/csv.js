// The cells of CSV and TSV as spreadsheets save them. Papa Parse finds the separator, and splits the text.

/** @typedef {{data: string[][], errors: {row?: number}[]}} Parsed */
/** @typedef {{parse(text: string, options: object): Parsed}} Papa */

// Excel's first line, which it may have saved again with quotes or empty cells.
const declaration = /^("?)sep=(.)\1[\t;, ]*(?:\n|$)/i;

/** @param {string} cell */
const filled = cell => cell.trim() !== '';

/**
 * Returns the first rows of a table, without empty ones. misquoted says that a quote is not
 * closed or stands in a wrong place, so that cells may have run together.
 * @param {Papa} papa @param {string} source @param {{cut: boolean, most: number}} options cut says that the text is only its beginning
 * @returns {{rows: string[][], misquoted: boolean}}
 */
export function readRows(papa, source, { cut, most }) {
  let text = source.replace(/\r\n?/g, '\n');
  if (text.endsWith('\x1a')) text = text.slice(0, -1); // the end of a file under DOS
  const declared = declaration.exec(text);
  text = text.slice(declared?.[0].length ?? 0);
  // Papa would prefer the comma, which also divides numbers such as 1,5, to the separator in the first line.
  const head = text.split('\n', 1)[0].replace(/"[^"]*"/g, ''), others = ['\t', ';', '|'].filter(one => head.includes(one));
  if (/^[^,]*(, [^,]*)+$/.test(head) && others.length === 0) text = text.replace(/("[^"]*"|,) */g, '$1'); // a space would hide an opening quote

  const { data, errors } = papa.parse(text, { delimiter: declared?.[2], delimitersToGuess: others[0] && others, newline: '\n', skipEmptyLines: true });
  if (cut && data.length > 1) data.pop(); // it may lack its end
  const rows = data.filter(row => row.some(filled)).slice(0, most);
  const width = Math.max(0, ...rows.map(row => row.findLastIndex(filled) + 1));
  return { rows: rows.map(row => row.slice(0, width)), misquoted: errors.some(({ row = data.length }) => row < data.length) };
}
