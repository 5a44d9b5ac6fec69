// Which code page is a text in, if it is not Unicode?
//
// Nothing in the file says so. Each code page is tried with each language that is written in it,
// and each character beyond ASCII costs about the negative logarithm of its probability there.
// The cheapest reading wins. A few letters may fit several pages, so the preview names its choice.

/**
 * @typedef {object} CodePage
 * @property {string} name as people know it
 * @property {string} label as TextDecoder knows it
 * @property {number} rarity what it costs before any character is seen
 * @property {boolean} [latin] its letters stand among those of ASCII
 * @property {string[]} [alphabets] by language, the small letters beyond ASCII, the frequent ones first
 * @property {[number, number]} [common] instead, the first and last code of its common ideographs or syllables
 */

// The last alphabet of each is for a list of names from several countries.
const western = [
  'äüöß', 'éèàêçôîâùûœëï', 'óíáéñúü', 'ãçáéíóõêúâôà', 'àèòùéì', 'äåöé', 'åøæé', 'éëïèöü', 'áðíþóæöúéý', 'äõüöšž', 'óàéèíçòúïü',
  'éäüöáóíèñçßåøàãêúæôâõëîïûòùìœ',
];
const central = ['łęąóżśćńź', 'íáéěýřčžšůúňťď', 'áíéčýžšúľťôňäóď', 'éáóöőíüúű', 'ăîţşâ', 'čšžćđ', 'áłéíčšóřžěüöńśćýężąőúűůźňľťďăşţ'];
const cyrillic = ['оеаинтсрвлкмдпуяыьгзбчйхжшюцщэфъё', 'оаниіветрскдлумпязьбгчйхцїжшюєщфґ', 'аоеинтрсвлкдпмзјъуягбцчжшфхйщњљћђюџ'];

/** @type {CodePage[]} */
export const codePages = [
  { name: 'Western (Windows-1252)', label: 'windows-1252', rarity: 0, latin: true, alphabets: western },
  { name: 'Western (Macintosh)', label: 'macintosh', rarity: 5, latin: true, alphabets: western },
  { name: 'Western (DOS 850)', label: 'ibm850', rarity: 5, latin: true, alphabets: western },
  { name: 'Central European (Windows-1250)', label: 'windows-1250', rarity: 3, latin: true, alphabets: central },
  { name: 'Central European (ISO 8859-2)', label: 'iso-8859-2', rarity: 5, latin: true, alphabets: central },
  { name: 'Turkish (Windows-1254)', label: 'windows-1254', rarity: 3, latin: true, alphabets: ['ıüşçğöİâî'] },
  { name: 'Baltic (Windows-1257)', label: 'windows-1257', rarity: 5, latin: true, alphabets: ['ėšųžįąūčę', 'āēīšūņļžķčģ'] },
  { name: 'Cyrillic (Windows-1251)', label: 'windows-1251', rarity: 2, alphabets: cyrillic },
  { name: 'Cyrillic (DOS 866)', label: 'ibm866', rarity: 5, alphabets: cyrillic },
  { name: 'Cyrillic (KOI8)', label: 'koi8-u', rarity: 5, alphabets: cyrillic },
  { name: 'Greek (Windows-1253)', label: 'windows-1253', rarity: 4, alphabets: ['αοιετνρσηκπμλςυίάέόωδγήύχθφώβξζψϊϋΐ'] },
  { name: 'Hebrew (Windows-1255)', label: 'windows-1255', rarity: 4, alphabets: ['יוהלארתבמשנעםדקחפסכגטצןזךףץ'] },
  { name: 'Arabic (Windows-1256)', label: 'windows-1256', rarity: 4, alphabets: ['اليمونرتبةعدسفهكقأحجشطصىخإضزثذغءئظآؤکپگچژ'] },
  { name: 'Thai (Windows-874)', label: 'windows-874', rarity: 4, alphabets: ['านรอกเง่มยว้ลดัีทสติบปคะหืแพขจ็ไชุูใโำ์ถผซึธญษศภณฟฉฐฮ๊ๆฝฤ'] },
  { name: 'Japanese (Shift_JIS)', label: 'shift_jis', rarity: 2, common: [0x889f, 0x9872] },
  { name: 'Japanese (EUC-JP)', label: 'euc-jp', rarity: 5, common: [0xb0a1, 0xcfd3] },
  { name: 'Chinese (GBK)', label: 'gbk', rarity: 2, common: [0xb0a1, 0xd7f9] },
  { name: 'Chinese (Big5)', label: 'big5', rarity: 3, common: [0xa440, 0xc67e] },
  { name: 'Korean (EUC-KR)', label: 'euc-kr', rarity: 2, common: [0xb0a1, 0xc8fe] },
];

// Browsers lack the page in which Excel saves "CSV (MS-DOS)". These are its bytes from 128 on.
const dos850 = 'ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ¯´\u00ad±‗¾¶§÷¸°¨·¹³²■\u00a0';

/** @param {Uint8Array} bytes @param {CodePage} page @param {boolean} cut the last character may lack its end */
export function decodeAs(bytes, page, cut) {
  if (page.label === 'ibm850') return Array.from(bytes, byte => dos850[byte - 128] ?? String.fromCharCode(byte)).join('');
  return new TextDecoder(page.label).decode(bytes, { stream: cut });
}

const costs = { sign: 5, foreignLetter: 8, capital: 1, oddNeighbor: 5, twoAccents: 1.5, kana: 4.5, ideograph: 7.5, syllable: 6.5, rare: 14 };
const sampleSize = 8 << 10; // in bytes

const signs = /[€£¥°§©®™µ²³½¼×±·•–—‘’‚“”„«»…¿¡ºª№،؟\u00a0]/;
const asciiLetter = /[a-z]/i;
const letter = /\p{L}/u;

/** Returns what each letter of an alphabet costs, by Zipf's law. @param {string} alphabet */
function letterCosts(alphabet) {
  const weights = [...alphabet].map((_, rank) => 1 / (rank + 4));
  const total = weights.reduce((sum, weight) => sum + weight);
  /** @type {Map<string, number>} */
  const table = new Map();
  for (const [rank, small] of [...alphabet].entries()) {
    const cost = Math.log(total / weights[rank]);
    table.set(small.toUpperCase(), cost + costs.capital);
    table.set(small, cost);
  }
  return table;
}

/** Returns what the characters cost that a page has two bytes for. @param {CodePage} page @param {[number, number]} common */
function ideographCosts(page, [first, last]) {
  const lowestTrail = first >> 8 < 0xb0 ? 0x40 : 0xa1;
  const codes = [];
  for (let code = first; code <= last; code++) {
    if ((code & 0xff) >= lowestTrail) codes.push(code >> 8, code & 0xff, 0x0a);
  }
  const cost = page.label === 'euc-kr' ? costs.syllable : costs.ideograph;
  const table = new Map(decodeAs(Uint8Array.from(codes), page, false).split('\n').map(character => [character, cost]));
  table.delete('\ufffd');
  for (const mark of '\u3000、。，：；！？（）「」・') table.set(mark, costs.syllable);
  if (page.name.startsWith('Japanese')) {
    for (let code = 0x3041; code <= 0x30fc; code++) table.set(String.fromCharCode(code), costs.kana);
    for (let code = 0xff66; code <= 0xff9f; code++) table.set(String.fromCharCode(code), costs.sign); // of half the width
  }
  return table;
}

/** Returns what a character costs beside its neighbors. @param {string} text @param {number} i @param {CodePage} page */
function neighborCost(text, i, page) {
  const character = text[i];
  const before = text[i - 1] ?? '';
  const after = text[i + 1] ?? '';
  if (signs.test(character)) {
    const inWord = letter.test(before) && letter.test(after) && !'’–—·\u00a0'.includes(character);
    return inWord ? costs.oddNeighbor : 0;
  }
  const capitalInWord = /\p{Ll}\p{Lu}/u.test(before + character + after);
  const cost = capitalInWord ? costs.oddNeighbor : 0;
  if (page.latin) return cost + (before > '\x7f' && letter.test(before) ? costs.twoAccents : 0);
  return cost + (asciiLetter.test(before) || asciiLetter.test(after) ? costs.oddNeighbor : 0);
}

/** Returns what the cheapest language of a page makes a text cost. @param {Uint8Array} bytes @param {CodePage} page */
function readingCost(bytes, page) {
  const text = decodeAs(bytes, page, true);
  const languages = page.common ? [ideographCosts(page, page.common)] : (page.alphabets ?? []).map(letterCosts);
  const totals = languages.map(() => page.rarity);
  for (const { 0: character, index } of text.matchAll(/[\u0080-\uffff]/g)) {
    const beside = neighborCost(text, index, page);
    let otherwise = costs.rare;
    if (signs.test(character)) otherwise = costs.sign;
    else if (!page.common && letter.test(character)) otherwise = costs.foreignLetter;
    for (const [i, language] of languages.entries()) totals[i] += beside + (language.get(character) ?? otherwise);
  }
  return Math.min(...totals);
}

/** Returns the lines that have a byte beyond ASCII, as far as they fit a sample. @param {Uint8Array} bytes */
function sampleOf(bytes) {
  const sample = [];
  for (let start = 0; start < bytes.length && sample.length < sampleSize;) {
    const end = bytes.indexOf(0x0a, start) + 1 || bytes.length;
    const line = bytes.subarray(start, end);
    const first = line.findIndex(byte => byte > 0x7f);
    if (first >= 0) sample.push(...line.subarray(Math.max(0, first - 1), first + sampleSize));
    start = end;
  }
  return Uint8Array.from(sample);
}

/** Returns the code page in which some bytes read best. @param {Uint8Array} bytes */
export function guessCodePage(bytes) {
  const sample = sampleOf(bytes);
  const totals = codePages.map(page => readingCost(sample, page));
  return codePages[totals.indexOf(Math.min(...totals))];
}
