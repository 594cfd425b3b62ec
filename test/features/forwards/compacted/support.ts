// A simulated node whose forward sends the plain log `orders` to the compacted log `customers`.
import { LocalUpstream } from '../../../../src/features/forwards/sidelog-target/local-upstream.ts';
import type { Forward } from '../../../../src/features/forwards/upstream.ts';
import { buildBatch } from '../../../../src/wire/batch.ts';
import { DEFAULT_SETTINGS, type Logs } from '../../../../src/wire/session/logs.ts';
import { Edge, forwardTo } from '../edge.ts';

export const RETAIN_MS = 40_000;

/** With `isLocal` false, the forward behaves like one whose `sidelog://` URL names this server. */
export function feed(isLocal = true): Forward {
  return forwardTo(new LocalUpstream('customers'), { targetLog: 'customers', isLocal });
}

export function createSource(logs: Logs): Promise<Buffer> {
  return logs.create('orders', { ...DEFAULT_SETTINGS, retainMs: RETAIN_MS });
}

export async function createTarget(logs: Logs): Promise<void> {
  await logs.create('customers', { ...DEFAULT_SETTINGS, compressions: 1 });
  await logs.alter({ log: 'customers' }, { compact: true, retainMs: RETAIN_MS });
}

/** Loading a module takes real time, during which simulated time would run ahead. */
export async function loadCompaction(): Promise<void> {
  await import('../../../../src/features/compaction/compactions.ts');
  await import('../../../../src/features/key-index/indexes.ts');
}

export function startFeed(): Promise<Edge> {
  return Edge.start([feed()], {}, async (edge: Edge) => {
    await edge.run(createSource(edge.logs));
    await edge.run(createTarget(edge.logs));
  });
}

/** `a=1` sets a key, and `a` is a tombstone. */
export function changes(...texts: string[]): Buffer {
  return buildBatch(
    texts.map((text) => {
      const [key, value = null] = text.split('=');
      return { key, value };
    }),
  );
}

/** Returns the state that a reader of `customers` ends with. */
export async function tableOf(edge: Edge): Promise<Record<string, string>> {
  const table: Record<string, string> = {};
  for (const { key, value } of await edge.records('customers')) {
    if (value === null) delete table[String(key)];
    else table[String(key)] = String(value);
  }
  return table;
}

/** Returns the names of the logs whose files contain the text. */
export async function logsWith(edge: Edge, text: string): Promise<string[]> {
  const { disk, node } = edge.world;
  const contains = async (path: string): Promise<boolean> => {
    const names: string[] | null = await disk.list(path).catch(() => null);
    if (names === null) return Buffer.from(disk.contents(path)).includes(text);
    return (await Promise.all(names.map((name) => contains(`${path}/${name}`)))).includes(true);
  };
  const found: string[] = [];
  for (const { name, directory } of node.replicas.slots()) if (await contains(directory)) found.push(name);
  return found.sort();
}
