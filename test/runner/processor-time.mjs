// What a test file costs. With several at a time, its duration tells little about that.
import { existsSync, readFileSync } from 'node:fs';

const STAT = '/proc/self/stat';
const TICK_MS = 10;
let reportedMs = 0;

/**
 * The processor time of the children that have ended since the last call, with that of their own children;
 * null where there is no /proc.
 */
export function endedChildrenMs() {
  if (!existsSync(STAT)) return null;
  const fields = readFileSync(STAT, 'utf8').split(') ').at(-1).split(' ');
  const [user, system] = fields.slice(13, 15).map(Number);
  const ms = (user + system) * TICK_MS - reportedMs;
  reportedMs += ms;
  return ms;
}

/** The processor time of this process and of all its children that have ended; null where there is no /proc. */
export function totalProcessorMs() {
  if (endedChildrenMs() === null) return null;
  const { user, system } = process.cpuUsage();
  return reportedMs + (user + system) / 1000;
}
