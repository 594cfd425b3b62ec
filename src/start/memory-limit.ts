// Finds the memory that the process may use.
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { defaultConnectionsMax, type MemoryPlan, planMemory } from '../node/memory-budget.ts';
import type { Settings } from './config.ts';

const MIB = 1024 * 1024;
/** On a device with at most this much RAM, the server leaves half of it to the app and the system. */
const SMALL_DEVICE_BYTES = 1024 * MIB;
const BUDGET_BYTES_MIN = 128 * MIB;
const CGROUP_ROOT = '/sys/fs/cgroup';
/** Matches the root, the mount point and the controllers in a line of /proc/self/mountinfo. */
const V1_MOUNT_PATTERN = /^\d+ \d+ \S+ (\S+) (\S+) .* - cgroup \S+ (\S+)$/gm;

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

/** Returns `--max-connections`, or else the number that fits the memory budget. */
export function connectionsMaxOf(settings: Pick<Settings, 'maxConnections' | 'memoryBudget'>): number {
  return settings.maxConnections ?? defaultConnectionsMax(memoryPlanOf(settings));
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

type ReadFile = (path: string) => string;

/** Returns the lowest limit of this cgroup and its ancestors. Node.js reports only the former, as `ownBytes`. */
export function cgroupLimit(ownBytes: number | undefined, read: ReadFile): number {
  const memberships = read('/proc/self/cgroup');
  const [, controllers, pathOfV1] = /^\d+:((?:[^:\n]*,)?memory(?:,[^:\n]*)?):(.*)/m.exec(memberships) ?? [];
  const limits =
    pathOfV1 === undefined
      ? limitsOfV2(/^0::(.*)/m.exec(memberships)?.[1] ?? '', read)
      : limitsOfV1(controllers!, pathOfV1, read);
  // A cgroup without a limit has "max", 0 or a huge number.
  return Math.min(...[ownBytes ?? 0, ...limits.map(Number)].filter((bytes) => bytes > 0));
}

function limitsOfV2(path: string, read: ReadFile): string[] {
  return directoriesOf(CGROUP_ROOT, path).flatMap((directory) => [
    read(`${directory}memory.max`),
    read(`${directory}memory.high`),
  ]);
}

/** `memory.stat` also has the limits of the ancestors that a container cannot see. */
function limitsOfV1(controllers: string, path: string, read: ReadFile): string[] {
  const usualMounts = [...new Set(['memory', controllers])].map((name) => `${CGROUP_ROOT}/${name}`);
  const directories = usualMounts.flatMap((mount) => directoriesOf(mount, path));
  for (const [, root, mount, options] of read('/proc/self/mountinfo').matchAll(V1_MOUNT_PATTERN)) {
    // A mount shows only the cgroups below its root.
    const prefix = root === '/' ? '' : root!;
    if (options!.split(',').includes('memory') && `${path}/`.startsWith(`${prefix}/`))
      directories.push(...directoriesOf(mount!, path.slice(prefix.length)));
  }
  return [...new Set(directories)].flatMap((directory) => [
    read(`${directory}memory.limit_in_bytes`),
    /^hierarchical_memory_limit (\d+)/m.exec(read(`${directory}memory.stat`))?.[1] ?? '',
  ]);
}

/** Returns the directories of a cgroup and its ancestors, each with a final slash. */
function directoriesOf(mount: string, path: string): string[] {
  return path.split('/').map((_, depth, names) => `${mount}${names.slice(0, depth + 1).join('/')}/`);
}

function readOrEmpty(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    return '';
  }
}
