// Builds a job's id in the browser. wire/groups/job-id.ts defines the format, but needs Node's Buffer and zlib.
// Both are tested with the same vectors.

const KIND_APPENDED = '01';
const KIND_DELAYED = '02';
const CRC_POLYNOMIAL = 0xedb8_8320;

/** Also true for a slightly damaged id, so that the server can say what is wrong with it. */
export const resemblesJobId = (text: string): boolean => /^job_[\w-]{38,42}$/.test(text);

/** The ids of scheduled records follow the time × 1,024, so they are far above any offset. */
export const resemblesScheduleId = (text: string): boolean => /^\d{16}$/.test(text);

export const permanentJobId = (logUid: string, offset: number): string =>
  jobId(KIND_APPENDED, logUid, offset);

export const delayedJobId = (logUid: string, scheduleId: number): string =>
  jobId(KIND_DELAYED, logUid, scheduleId);

function jobId(kind: string, logUid: string, position: number): string {
  const fields = kind + logUid + toHex(position, 9);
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
