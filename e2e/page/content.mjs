// Makes and reads the files that the scripts upload and download.
import { createHash } from 'node:crypto';
import { inflateRawSync } from 'node:zlib';

// noise returns bytes that look random and depend only on the seed.
export const noise = (seed, length) => createHash('shake128', { outputLength: length }).update(seed).digest();

// silence returns a WAV file of 8-bit mono samples.
export function silence(seconds) {
  const rate = 8000, samples = Buffer.alloc(rate * seconds, 128);
  const number = (value, length) => { const bytes = Buffer.alloc(length); bytes.writeUIntLE(value, 0, length); return bytes; };
  const section = (name, ...parts) => Buffer.concat([Buffer.from(name), number(Buffer.concat(parts).length, 4), ...parts]);
  const format = section('fmt ', number(1, 2), number(1, 2), number(rate, 4), number(rate, 4), number(1, 2), number(8, 2));
  return section('RIFF', Buffer.from('WAVE'), format, section('data', samples));
}

// unzip returns the text of each file in a small zip without a comment, by name.
export function unzip(zip) {
  const short = at => zip.readUInt16LE(at), long = at => zip.readUInt32LE(at), end = zip.length - 22, files = {};
  for (let entry = long(end + 16); entry < end; entry += 46 + short(entry + 28) + short(entry + 30) + short(entry + 32)) {
    const name = zip.toString('utf8', entry + 46, entry + 46 + short(entry + 28)), deflated = short(entry + 10) === 8;
    const header = long(entry + 42), start = header + 30 + short(header + 26) + short(header + 28);
    const content = zip.subarray(start, start + long(entry + 20));
    if (!name.endsWith('/')) files[name] = String(deflated ? inflateRawSync(content) : content);
  }
  return files;
}
