// Splits stdin into lines for `produce`, either byte for byte or as text with the line endings and byte order
// marks that editors add.
import { exactSize } from '../../text/units.ts';
import { BATCH_SIZE_MAX } from '../../wire/limits.ts';

const LF = 0x0a;
const CR = 0x0d;
const BOM_SIZE = 3;
const NOT_TEXT = 'the input is not text in UTF-8; save it as UTF-8, or store its bytes with --input lines';
export const NOT_UTF8 = 'is not in UTF-8';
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
 * Like `splitLines`, but strips each line's leading byte order mark and trailing carriage returns. Also throws
 * RangeError at a line in UTF-16 or UTF-32, which would be split inside its characters.
 */
export async function* textLines(
  source: AsyncIterable<Buffer>,
  unfinished?: Unfinished,
): AsyncGenerator<Buffer[]> {
  const lineEndOf = (chunk: Buffer): number => {
    // The only zero byte of a first line in UTF-16 can be the second half of its line ending.
    if (chunk[chunk.indexOf(LF) + 1] === 0) throw new RangeError(NOT_TEXT);
    return hasOnlyCarriageReturns(chunk) ? CR : LF;
  };
  for await (const lines of splitLines(source, unfinished, lineEndOf)) {
    const refusedAt = lines.findIndex((line) => line.includes(0) || hasWideByteOrderMark(line));
    if (refusedAt !== 0) yield (refusedAt < 0 ? lines : lines.slice(0, refusedAt)).map(bareLine);
    if (refusedAt >= 0) throw new RangeError(NOT_TEXT);
  }
}

function hasByteOrderMark(line: Buffer): boolean {
  return line[0] === 0xef && line[1] === 0xbb && line[2] === 0xbf;
}

/** Recognizes the mark of UTF-16, in either byte order. */
function hasWideByteOrderMark(line: Buffer): boolean {
  return (line[0] === 0xff && line[1] === 0xfe) || (line[0] === 0xfe && line[1] === 0xff);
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
  const start = hasByteOrderMark(line) ? BOM_SIZE : 0;
  let end = line.length;
  while (end > start && line[end - 1] === CR) end--;
  return start === 0 && end === line.length ? line : line.subarray(start, end);
}

/**
 * Describes formatting that an editor has probably added to a line that is stored byte for byte. Returns null
 * if there is none.
 */
export function formattingIn(line: Buffer, number: number): string | null {
  if (number === 1) {
    if (hasByteOrderMark(line)) return 'begins with a byte order mark (BOM)';
    if (hasWideByteOrderMark(line)) return NOT_UTF8;
    if (hasOnlyCarriageReturns(line)) return 'has carriage returns (CR), which end no line';
  }
  return line[line.length - 1] === CR ? 'ends with a carriage return (CRLF)' : null;
}
