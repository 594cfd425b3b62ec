// Builds a job's permanent id in the browser. wire/groups/job-id.ts defines the format, but needs Node's Buffer and zlib.
// Both are tested with the same vectors.

const KIND_APPENDED = '01';
const CRC_POLYNOMIAL = 0xedb8_8320;

/** Also true for a slightly damaged id, so that the server can say what is wrong with it. */
export const resemblesJobId = (text: string): boolean => /^job_[\w-]{38,42}$/.test(text);

export function permanentJobId(logUid: string, offset: number): string {
  const fields = KIND_APPENDED + logUid + toHex(offset, 9);
  const bytes = fromHex(fields + toHex(crc32(fromHex(fields)), 4));
  const base64 = btoa(String.fromCharCode(...bytes));
  return `job_${base64.replaceAll('+', '-').replaceAll('/', '_')}`;
}

const toHex = (value: number, size: number): string => value.toString(16).padStart(2 * size, '0');

const fromHex = (hex: string): number[] => hex.match(/../g)!.map((pair) => Number.parseInt(pair, 16));

function crc32(bytes: readonly number[]): number {
  let crc = -1;
  for (const byte of bytes) {
    crc ^= byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? CRC_POLYNOMIAL : 0);
  }
  return ~crc >>> 0;
}
