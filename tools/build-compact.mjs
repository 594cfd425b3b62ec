// Removes the indentation and the comment lines from a bundle. They are a quarter of its text, which V8 scans at
// every startup and then keeps in memory. Names, strings and line numbers do not change.
import { readFileSync, writeFileSync } from 'node:fs';
import { transform } from 'esbuild';

const VLQ_DIGITS = 'ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/';
/** Matches the first number of each segment of a source map, which is its distance from the previous column. */
const COLUMN_DELTA = /(?<=^|,)[g-z0-9+/]*[A-Za-f]/g;

/** Rewrites the bundle at `path` and its source map. */
export async function compactBundle(path) {
  const map = JSON.parse(readFileSync(`${path}.map`, 'utf8'));
  const { code, mappings } = await compact(readFileSync(path, 'utf8'), map.mappings);
  writeFileSync(path, code);
  writeFileSync(`${path}.map`, JSON.stringify({ ...map, mappings }));
}

/** `code` must be formatted by esbuild. */
export async function compact(code, mappings) {
  const templateLines = await templateLinesOf(code);
  const lines = code.split('\n');
  let isInComment = false;
  const compacted = lines.map((line) => {
    if (!isInComment && templateLines.has(literalPrefix(line))) return line;
    const text = line.trimStart();
    if (!isInComment && !text.startsWith('/**')) return text.startsWith('// ') ? '' : text;
    const end = text.indexOf('*/');
    isInComment = end < 0;
    return isInComment ? '' : text.slice(end + 2);
  });
  const shifted = mappings
    .split(';')
    .map((segments, index) => shiftLeft(segments, lines[index].length - compacted[index].length));
  return { code: compacted.join('\n'), mappings: shifted.join(';') };
}

/** Returns the prefixes of the lines that begin inside a template literal. Minifying removes all other lines. */
async function templateLinesOf(code) {
  const minified = await transform(code, { minifyWhitespace: true, legalComments: 'none' });
  return new Set(minified.code.split('\n').map(literalPrefix));
}

/** The text before the first substitution or backtick, which minifying does not change. */
function literalPrefix(line) {
  return line.split(/\$\{|`/, 1)[0];
}

/** Adjusts the mappings of a line that has lost its first `width` characters. */
function shiftLeft(segments, width) {
  let remaining = width;
  return segments.replace(COLUMN_DELTA, (digits) => {
    if (remaining === 0) return digits;
    const delta = decodeVlq(digits) >> 1;
    const removed = Math.min(delta, remaining);
    remaining -= removed;
    return encodeVlq((delta - removed) << 1);
  });
}

/** The lowest bit of the result is the sign, which is never set in a column. */
function decodeVlq(digits) {
  return [...digits].reduceRight((bits, digit) => (bits << 5) | (VLQ_DIGITS.indexOf(digit) & 31), 0);
}

function encodeVlq(bits) {
  return bits < 32 ? VLQ_DIGITS[bits] : VLQ_DIGITS[32 | (bits & 31)] + encodeVlq(bits >> 5);
}
