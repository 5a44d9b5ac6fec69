// Amounts and dates as people write them in the browser's languages. They are turned into spellings that the server reads.

const languages = [...navigator.languages, 'en'];
/** @type {Intl.DateTimeFormat[]} */
const formats = languages.flatMap(language => /** @type {const} */ (['long', 'short']).map(month =>
  new Intl.DateTimeFormat(language, { day: 'numeric', month, year: 'numeric', timeZone: 'UTC', calendar: 'gregory', numberingSystem: 'latn' })));

/** Matches a number with a currency sign on one side, as in US$3,200.00, or with a dash for its cents, as in 1.999,-. */
const amount = /^([-−]?)\s*(?:[A-Z]{0,2}\p{Sc}\s*)?([-−]?\d(?:[\d.,'’\s]*\d)?)([.,][-–]{1,2})?\s*(?:[A-Z]{0,2}\p{Sc})?$/u;

/** Leaves only the words and numbers of a date, without the ending of 3rd or 1er. @param {string} text */
const bare = text => (text.toLowerCase().normalize('NFC').replace(/(?<=\d)(st|nd|rd|th|er|º)(?!\p{L})/u, '').match(/[\p{L}\p{M}]+|\d+/gu) ?? []).map(word => word.replace(/^0(?=\d)/, ''));

/** Returns the year, month and day of a date that names its month, or null. @param {string} text */
function namedDate(text) {
  const words = bare(text), numbers = words.filter(word => /\d/.test(word));
  const year = numbers.find(number => number.length === 4), day = numbers.findLast(number => number.length <= 2);
  if (!year || !day || words.length === numbers.length) return null;
  for (const format of formats) {
    for (let month = 1; month <= 12; month++) {
      const parts = format.formatToParts(Date.UTC(Number(year), month - 1)).map(({ type, value }) => (type === 'day' ? day : value));
      const expected = bare(parts.join('')), isSame = expected.length >= words.length && words.every((word, i) => word === expected[i]);
      if (isSame && expected.slice(words.length).every(word => word.length === 1 && !/\d/.test(word))) return [Number(year), month, Number(day)]; // the г. of Russian may be left out
    }
  }
  return null;
}

/** Returns a typed value without its currency sign, or as a date of ISO 8601. It throws for a day that does not exist. @param {string} typed */
export function plainSpelling(typed) {
  const text = typed.trim(), [, sign, digits, dash] = amount.exec(text) ?? [];
  if (digits && (dash || /\p{Sc}/u.test(text))) return `${sign}${digits}${dash ? `${dash[0]}00` : ''}`.replace('−', '-');
  const date = /^(\d{4})-(\d\d)-(\d\d)$/.exec(text)?.slice(1).map(Number) ?? (/^["'“„[{]/.test(text) ? null : namedDate(text));
  if (!date) return typed;
  const [year, month, day] = date, at = new Date(0);
  at.setUTCFullYear(year, month - 1, day);
  if (at.getUTCMonth() !== month - 1) throw new Error(`${text} is no day of the calendar.`);
  return at.toISOString().slice(0, 10);
}
