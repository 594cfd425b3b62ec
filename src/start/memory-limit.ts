// Finds the memory that the process may use.
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { type MemoryPlan, planMemory } from '../node/memory-budget.ts';
import type { Settings } from './config.ts';

const MIB = 1024 * 1024;
/** On a device with at most this much RAM, the server leaves half of it to the app and the system. */
const SMALL_DEVICE_BYTES = 1024 * MIB;
const BUDGET_BYTES_MIN = 128 * MIB;

let startupLimits: { readonly ownBytes: number | undefined; readonly lowestBytes: number } | undefined;

/** Reads the cgroup files only once, so that every part of the process plans with the same limit. */
function limitsAtStartup(): NonNullable<typeof startupLimits> {
  if (startupLimits === undefined) {
    const ownBytes = process.constrainedMemory();
    startupLimits = { ownBytes, lowestBytes: cgroupLimit(ownBytes, readOrEmpty) };
  }
  return startupLimits;
}

/**
 * Other processes share the memory of a parent cgroup or a device. Such a limit is only an estimate, so it neither
 * enlarges the caches nor lowers admission limits.
 */
export function memoryPlanOf(
  settings: Pick<Settings, 'memoryBudget'>,
  limit: number | null = processMemoryLimit(settings),
  ownBytes: number = limitsAtStartup().ownBytes ?? 0,
): MemoryPlan {
  const plan = planMemory(limit);
  if (limit === (settings.memoryBudget ?? ownBytes)) return plan;
  const admissionBytes = planMemory(ownBytes > 0 && ownBytes < totalmem() ? ownBytes : null).bufferBytes;
  return { ...plan, admissionBytes, cacheBytes: Math.min(plan.cacheBytes, planMemory(null).cacheBytes) };
}

/** Returns `--memory-budget`, or else the cgroup's limit, or else a share of a small device, or else null. */
export function processMemoryLimit(
  { memoryBudget }: Pick<Settings, 'memoryBudget'>,
  constrainedBytes: number = limitsAtStartup().lowestBytes,
  deviceBytes: number = totalmem(),
): number | null {
  if (memoryBudget !== null) return memoryBudget;
  if (constrainedBytes > 0 && constrainedBytes < deviceBytes) return constrainedBytes;
  return deviceBytes <= SMALL_DEVICE_BYTES ? Math.max(BUDGET_BYTES_MIN, Math.floor(deviceBytes / 2)) : null;
}

/** Returns the lowest limit of this cgroup and its visible ancestors. Node.js reports only the former, as `ownBytes`. */
export function cgroupLimit(ownBytes: number | undefined, read: (path: string) => string): number {
  const memberships = read('/proc/self/cgroup');
  const pathOfV1 = /^\d+:memory:(.*)/m.exec(memberships)?.[1];
  const files = pathOfV1 === undefined ? ['memory.max', 'memory.high'] : ['memory.limit_in_bytes'];
  const limits = [ownBytes ?? 0];
  let directory = pathOfV1 === undefined ? '/sys/fs/cgroup' : '/sys/fs/cgroup/memory';
  for (const name of (pathOfV1 ?? /^0::(.*)/m.exec(memberships)?.[1] ?? '').split('/')) {
    directory += `${name}/`;
    for (const file of files) limits.push(Number(read(directory + file)));
  }
  // A cgroup without a limit has "max", 0 or a huge number.
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
