// Cuts an error text to a size. A stack trace of Node names its error at the beginning and one of Python at
// the end, so it is the middle that goes.

/** In ASCII: one other character would double the memory of the whole string. */
const GAP = ' [...] ';

/** At most `sizeMax` bytes of UTF-8, in whole characters. */
export function shortened(text: string, sizeMax: number): string {
  if (Buffer.byteLength(text) <= sizeMax) return text.toWellFormed();
  if (sizeMax <= GAP.length) return '';
  const half = (sizeMax - GAP.length) >> 1;
  const head = Buffer.from(text.slice(0, half + 1));
  const tail = Buffer.from(text.slice(-half - 1));
  let headEnd = Math.min(half, head.length);
  while (isInsideCharacter(head, headEnd)) headEnd--;
  let tailStart = Math.max(0, tail.length - half);
  while (isInsideCharacter(tail, tailStart)) tailStart++;
  return Buffer.concat([head.subarray(0, headEnd), Buffer.from(GAP), tail.subarray(tailStart)]).toString();
}

function isInsideCharacter(bytes: Buffer, at: number): boolean {
  return at < bytes.length && (bytes[at]! & 0xc0) === 0x80;
}
