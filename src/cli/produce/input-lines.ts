// Splits stdin into lines for `produce`, either byte for byte or as text in the encodings and line endings
// that editors use.
import { StringDecoder } from 'node:string_decoder';
import { type Encoding, encodingOf, markedEncoding } from '../../text/lines.ts';
import { exactSize } from '../../text/units.ts';
import { BATCH_SIZE_MAX } from '../../wire/limits.ts';

const LF = 0x0a;
const CR = 0x0d;
const BOM_SIZE = 3;
/** No server accepts a longer record. */
export const LINE_SIZE_MAX = BATCH_SIZE_MAX;

/** Called with the size of a final line that is dropped because it has no line ending. */
type Unfinished = ((size: number) => void) | undefined;

/**
 * Yields the lines of each chunk, without their line ends and not decoded. A last line without a line end
 * counts too, unless `unfinished` is given. Throws RangeError at a line longer than LINE_SIZE_MAX, after the
 * lines before it.
 */
export async function* splitLines(
  source: AsyncIterable<Buffer>,
  unfinished?: Unfinished,
  lineEndOf: (firstChunk: Buffer) => number = () => LF,
): AsyncGenerator<Buffer[]> {
  let pieces: Buffer[] = [];
  let held = 0;
  let lineEnd: number | undefined;
  for await (const chunk of source) {
    lineEnd ??= lineEndOf(chunk);
    const lines: Buffer[] = [];
    let start = 0;
    for (let end = chunk.indexOf(lineEnd); end >= 0; end = chunk.indexOf(lineEnd, start)) {
      const tail = chunk.subarray(start, end);
      lines.push(held === 0 ? tail : Buffer.concat([...pieces, tail]));
      pieces = [];
      held = 0;
      start = end + 1;
    }
    if (lines.length > 0) yield lines;
    if (start === chunk.length) continue;
    pieces.push(chunk.subarray(start));
    held += chunk.length - start;
    if (held > LINE_SIZE_MAX) throw new RangeError(`longer than the limit of ${exactSize(LINE_SIZE_MAX)}`);
  }
  if (held === 0) return;
  if (unfinished === undefined) yield [Buffer.concat(pieces)];
  else unfinished(held);
}

/**
 * Like `splitLines`, but converts to UTF-8 and strips each line's leading byte order mark and trailing
 * carriage returns.
 */
export async function* textLines(
  source: AsyncIterable<Buffer>,
  unfinished?: Unfinished,
): AsyncGenerator<Buffer[]> {
  const lineEndOf = (chunk: Buffer): number => (hasOnlyCarriageReturns(chunk) ? CR : LF);
  for await (const lines of splitLines(inUtf8(source), unfinished, lineEndOf)) yield lines.map(bareLine);
}

function hasOnlyCarriageReturns(bytes: Buffer): boolean {
  // Trailing carriage returns are ignored because they may be the start of a CRLF.
  return !bytes.includes(LF) && bareLine(bytes).includes(CR);
}

/**
 * Strips a byte order mark and trailing carriage returns. In concatenated files, any line can start with a
 * byte order mark.
 */
function bareLine(line: Buffer): Buffer {
  const start = line[0] === 0xef && markedEncoding(line) === 'utf-8' ? BOM_SIZE : 0;
  let end = line.length;
  while (end > start && line[end - 1] === CR) end--;
  return start === 0 && end === line.length ? line : line.subarray(start, end);
}

async function* inUtf8(source: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const decoder = new StringDecoder('utf16le');
  let encoding: Encoding | undefined;
  let held: Buffer = Buffer.alloc(0);
  for await (const chunk of source) {
    const bytes = held.length === 0 ? chunk : Buffer.concat([held, chunk]);
    // The first four bytes reveal the encoding, but a shorter line typed at a terminal must not wait for more
    // input.
    if (bytes.length >= 4 || bytes.includes(LF)) encoding ??= encodingOf(bytes);
    if (encoding === 'utf-32') throw new RangeError('the input is in UTF-32; save it as UTF-8');
    const isUtf16 = encoding === 'utf-16le' || encoding === 'utf-16be';
    const usable = encoding === undefined ? 0 : bytes.length - (isUtf16 ? bytes.length % 2 : 0);
    const units = bytes.subarray(0, usable);
    held = bytes.subarray(usable);
    if (isUtf16) yield* wellFormed(decoder.write(encoding === 'utf-16be' ? units.swap16() : units));
    else if (usable > 0) yield units;
  }
  if (encoding === undefined) yield held;
  else if (held.length > 0 || decoder.end() !== '') throw new RangeError('UTF-16 ends inside a character');
}

/**
 * Yields the text before an invalid character and then throws, so that the error reports the right line
 * number.
 */
function* wellFormed(text: string): Generator<Buffer> {
  if (text.isWellFormed()) return yield Buffer.from(text);
  yield Buffer.from(text.slice(0, text.search(/\p{Surrogate}/u)));
  throw new RangeError('not valid UTF-16');
}

/**
 * Describes formatting that an editor has probably added to a line that is stored byte for byte. Returns null
 * if there is none.
 */
export function formattingIn(line: Buffer, number: number): string | null {
  if (number === 1) {
    const marked = markedEncoding(line);
    if (marked === 'utf-8') return 'begins with a byte order mark (BOM)';
    if (marked !== null) return `is in ${marked.toUpperCase()}`;
    if (hasOnlyCarriageReturns(line)) return 'has carriage returns (CR), which end no line';
  }
  return line[line.length - 1] === CR ? 'ends with a carriage return (CRLF)' : null;
}
