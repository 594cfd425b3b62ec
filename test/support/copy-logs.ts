// The first pass of a backup alone: it copies every log, and does not compare the copies.
import { LogCopier } from '../../src/node/backup/copy-logs.ts';

export async function copyLogs(ports) {
  const copier = new LogCopier(ports);
  await copier.copy();
  return copier.result();
}
