// Keeps the stored crons of a queue equal to those in the code. docs/reference/tasks.md describes the marks.
//
// Invariant: a cron without a mark is changed only if the code declares its name.
import { ProtocolError } from '../../wire/errors.ts';
import { headerText } from '../../wire/groups/task-format.ts';
import type { Client } from '../client.ts';
import type { Cron } from '../cron/types.ts';
import { sleep } from '../groups/timeout.ts';
import type { CronDefinition, QueueDefinition } from './backend.ts';

/** Marks a cron that a library has stored. The server copies the header to each run. */
export const CRON_MARK_HEADER = 'sidelog-task-cron';
export const ACTIVE = 'active';
const RETIRED = /^retired\/(\d+)$/;
const CHECK_INTERVAL_MS = 10_000;

export function markOf(cron: Cron | null): string | null {
  return headerText(cron?.record?.headers ?? [], CRON_MARK_HEADER);
}

/** Returns the offset from which a retired cron's runs are snoozed, or null for any other mark. */
export function retiredFrom(mark: string | null): number | null {
  const match = RETIRED.exec(mark ?? '');
  return match && Number(match[1]);
}

/** Stores the declared crons, and retires the other marked ones. Returns those that were retired before. */
export async function applyCrons(client: Client, queue: QueueDefinition): Promise<Cron[]> {
  const stored = await client.cron.list(queue.name, { records: true });
  for (const [name, declared] of queue.crons) {
    const current = stored.find((cron) => cron.name === name);
    if (current === undefined || !isSameCron(current, declared)) await store(client, queue, name, ACTIVE);
  }
  const undeclared = stored.filter(({ name }) => !queue.crons.has(name));
  for (const cron of undeclared)
    if (markOf(cron) === ACTIVE) await retire(client, queue, cron, (cron.lastOffset ?? -1) + 1);
  return undeclared.filter((cron) => retiredFrom(markOf(cron)) !== null);
}

/** Changes only the mark. Returns false if that is refused, which must not stop a worker. */
export async function retire(
  client: Client,
  queue: QueueDefinition,
  cron: Cron,
  fromOffset: number,
): Promise<boolean> {
  const record = cron.record!;
  const headers = record.headers.map(
    ([name, value]) => [name, name === CRON_MARK_HEADER ? `retired/${fromOffset}` : value] as const,
  );
  const options = {
    ...(cron.expression === null
      ? { everyMs: cron.everyMs! }
      : { expression: cron.expression, zone: cron.zone || undefined }),
    skipWhile: cron.skipWhile ?? undefined,
  };
  try {
    await client.cron.set(queue.name, cron.name, { ...record, headers }, options);
    return true;
  } catch (error) {
    if (isRetriable(error)) throw error;
    queue.warnOnce(
      `the queue ${queue.name} cannot retire the cron ${cron.name}: ${(error as Error).message}`,
    );
    return false;
  }
}

/** Recreates each declared cron that vanishes, as retired, because a newer release may have removed it. */
export async function keepCrons(client: Client, queue: QueueDefinition, signal: AbortSignal): Promise<void> {
  for (;;) {
    await sleep(CHECK_INTERVAL_MS, signal);
    if (signal.aborted) return;
    if (queue.crons.size === 0) continue;
    try {
      const stored = new Set((await client.cron.list(queue.name)).map(({ name }) => name));
      for (const name of queue.crons.keys())
        if (!stored.has(name) && !signal.aborted) await store(client, queue, name, 'retired/0');
    } catch (error) {
      if (!signal.aborted && !isRetriable(error))
        queue.warnOnce(`the queue ${queue.name} cannot update its crons: ${(error as Error).message}`);
    }
  }
}

function isRetriable(error: unknown): boolean {
  return error instanceof ProtocolError && error.retriable;
}

async function store(client: Client, queue: QueueDefinition, name: string, mark: string): Promise<void> {
  const { record, options } = queue.crons.get(name)!;
  const headers = [...record.headers, [CRON_MARK_HEADER, mark] as const];
  await client.cron.set(queue.name, name, { ...record, headers }, options);
}

function isSameCron(cron: Cron, { record, options }: CronDefinition): boolean {
  return (
    cron.expression === (options.expression ?? null) &&
    cron.everyMs === (options.everyMs ?? null) &&
    (cron.zone || 'UTC') === (options.zone ?? 'UTC') &&
    cron.skipWhile === (options.skipWhile ?? null) &&
    (cron.record?.key?.toString() ?? null) === record.key &&
    (cron.record?.value?.toString() ?? null) === record.value &&
    String(cron.record?.headers) === String([...record.headers, [CRON_MARK_HEADER, ACTIVE]])
  );
}
