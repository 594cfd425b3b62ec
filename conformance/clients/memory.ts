// How much memory a process has used, as far as the system tells.
import { readdirSync, readFileSync } from 'node:fs';

/** The peak resident bytes of a process and its descendants, added up. Null without Linux's /proc. */
export function peakMemory(pid: number): number | null {
  const own = /^VmHWM:\s*(\d+) kB/m.exec(textOf(`/proc/${pid}/status`));
  if (own === null) return null;
  const children = readdirSync(`/proc/${pid}/task`).flatMap(
    (task) => textOf(`/proc/${pid}/task/${task}/children`).match(/\d+/g) ?? [],
  );
  return children.reduce((sum, child) => sum + (peakMemory(Number(child)) ?? 0), Number(own[1]) * 1024);
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
