// The cells of CSV and TSV as spreadsheets save them. Papa Parse splits the text, and this finds
// the separator: where decimals have a comma, cells are separated by something else.

/** @typedef {{data: string[][], errors: {row?: number}[]}} Parsed */
/** @typedef {{parse(text: string, options: object): Parsed}} Papa */

// Of two that divide the lines equally well the first wins, since it is seldom part of a cell.
const separators = ['\t', ';', '|', ','];
const sampleRows = 200;

// Excel's first line, which it may have saved again with quotes or empty cells.
const declaration = /^("?)sep=(.)\1[\t;, ]*(?:\n|$)/i;

/** @param {string} cell */
const filled = cell => cell.trim() !== '';

/**
 * Tells how well a separator fits a text. even is the share of the rows that have the usual number
 * of cells, if that is more than one; divided is the share of those that have more than one.
 * @param {Papa} papa @param {string} text @param {string} separator
 */
function fit(papa, text, separator) {
  const { data, errors } = papa.parse(text, { delimiter: separator, newline: '\n', preview: sampleRows });
  const misquoted = new Set(errors.map(error => error.row));
  const rows = data.filter(row => row.some(filled));
  /** @type {Map<number, number>} */
  const widths = new Map();
  for (const [i, row] of data.entries()) {
    // A cell that ends in a quote behind another separator was quoted for that one.
    const torn = misquoted.has(i) || row.some(cell => /[\t;|,]"/.test(cell) && cell.split('"').length % 2 === 0);
    if (row.length > 1 && row.some(filled) && !torn) widths.set(row.length, (widths.get(row.length) ?? 0) + 1);
  }
  const counts = [...widths.values()];
  const total = Math.max(1, rows.length);
  return { separator, rows, even: Math.max(0, ...counts) / total, divided: counts.reduce((sum, count) => sum + count, 0) / total };
}

/** Reports whether each comma below the first row stands between digits, once in its cell. @param {string[][]} rows */
const onlyDecimalCommas = rows => rows.slice(1).flat().every(cell => !cell.includes(',') || /^[^,]*\d,\d[^,]*$/.test(cell));

/** @param {Papa} papa @param {string} text */
function guessSeparator(papa, text) {
  const fits = separators.map(separator => fit(papa, text, separator));
  const best = fits.reduce((a, b) => (b.even > a.even ? b : a));
  if (best.even === 0) return ';'; // there is one column
  if (best.separator !== ',') return best.separator;

  // Rows that lack their last, empty cells may still have the same number of decimal commas.
  const other = fits.find(one => one.separator !== ',' && one.divided >= best.divided && onlyDecimalCommas(one.rows));
  if (other) return other.separator;
  const [head, ...body] = best.rows;
  const oneColumnOfNumbers = head.length === 1 && body.every(row => /^[-+]?[\d.\s]+(,\d+)?\s?[%€]?$/.test(row.join(',')));
  return oneColumnOfNumbers ? ';' : ',';
}

/**
 * Drops the spaces after each separator, if the first line has them. They would hide an opening quote.
 * @param {string} text @param {string} separator
 */
function withoutPadding(text, separator) {
  const [, ...later] = text.split('\n', 1)[0].replace(/"[^"]*"/g, '').split(separator);
  if (!later.length || !later.every(cell => cell.startsWith(' '))) return text;
  return text.replace(/"[^"]*"| +/g, (found, i) => (found[0] === ' ' && text[i - 1] === separator ? '' : found));
}

/**
 * Returns the first rows of a table, without empty ones. misquoted says that a quote is not
 * closed or stands in a wrong place, so that cells may have run together.
 * @param {Papa} papa @param {string} source
 * @param {{tabs: boolean, cut: boolean, most: number}} options tabs says that its name ends in .tsv, and cut that the text is only its beginning
 * @returns {{rows: string[][], misquoted: boolean}}
 */
export function readRows(papa, source, { tabs, cut, most }) {
  let text = source.replace(/\r\n?/g, '\n');
  if (text.endsWith('\x1a')) text = text.slice(0, -1); // the end of a file under DOS
  const declared = declaration.exec(text);
  text = text.slice(declared?.[0].length ?? 0);
  const separator = declared?.[2] ?? (tabs && text.includes('\t') ? '\t' : guessSeparator(papa, text));
  text = withoutPadding(text, separator);

  const { data, errors } = papa.parse(text, { delimiter: separator, newline: '\n' });
  if (cut && data.length > 1) data.pop(); // it may lack its end
  const rows = data.filter(row => row.some(filled)).slice(0, most);
  const width = Math.max(0, ...rows.map(row => row.findLastIndex(filled) + 1));
  return { rows: rows.map(row => row.slice(0, width)), misquoted: errors.some(({ row = data.length }) => row < data.length) };
}
