// Implements `sidelog bucket check`, `sidelog bucket show` and `sidelog restore` from a bucket.
import { BadObjectError, BucketError, NoNodeError } from '../../features/bucket/errors.ts';
import { restoreBucket } from '../../features/bucket/read/restore.ts';
import type { RestoredLog } from '../../features/bucket/read/salvage.ts';
import { type BucketSummary, summarize } from '../../features/bucket/read/summary.ts';
import { RETRY_BRIEFLY, Requests, type RetryPolicy, Traffic } from '../../features/bucket/requests.ts';
import { checkStore } from '../../features/bucket/start/store-check.ts';
import { deletePermissionOf, type ObjectStore, StoreError } from '../../features/bucket/store.ts';
import type { Disk } from '../../index/disk.ts';
import { type InstanceView, listInstances, storeOf } from '../../features/pool/markers.ts';
import { formatSize } from '../../text/units.ts';
import { bucketPorts, type ClosableStore, storePorts } from '../../wiring/bucket.ts';
import { CliError, type CommandInput, Exit, type ExitCode } from '../command.ts';
import { dataDirOf } from '../offline/data-directory.ts';
import { counted, printResult, tableOf, wantsJson } from '../output/output.ts';
import { printJson, writeStdout } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';
import { checkHazards } from './hazards.ts';
import { openCommandStore } from './open-store.ts';

type Instance = Pick<InstanceView, 'instance' | 'state'>;

/** With backoff, these attempts take about 15 s. */
const RESTORE_ATTEMPTS = 10;
const QUIET = (): void => {};
const STATES: Record<Instance['state'], string> = {
  held: 'in use, or killed less than five minutes ago',
  stale: 'silent; waits to be adopted',
  left: 'stopped; waits to be adopted',
  parked: 'parked; see "sidelog bucket drain --help"',
};

export async function check({ values, operands: [url] }: CommandInput): Promise<ExitCode> {
  return withBucket(url!, async (requests, store) => {
    if (!(await checkStore(requests)).mayDelete) {
      throw new BucketError(
        `objects cannot be deleted there, so it would only grow: allow ${deletePermissionOf(store.url)}`,
      );
    }
    await checkHazards(requests, values);
    const sentence = `${store.url} keeps a second writer out, and may be read, listed, written and deleted.`;
    printResult(values, { bucket: store.url, ok: true }, sentence);
    return Exit.ok;
  });
}

export async function show({ values, operands: [url] }: CommandInput): Promise<ExitCode> {
  const summary = await withBucket(url!, async (requests, store) => {
    const node = await summarize(requests);
    return { ...node, instances: node.clusterId === null ? await instancesOf(store) : [] };
  });
  if (wantsJson(values)) printJson(summary);
  else void writeStdout(summary.instances.length > 0 ? describePool(summary) : describe(summary));
  if (summary.missing.length === 0) return Exit.ok;
  throw new CliError(
    `${summary.missing[0]} is missing: "sidelog restore URL --accept-loss" restores the rest`,
  );
}

/**
 * Restores a data directory from a bucket. `fillNew` runs its callback on the data directory if the directory
 * is empty.
 */
export async function restore(
  { values, operands: [url] }: CommandInput,
  fillNew: <T>(fill: (target: Disk) => Promise<T>) => Promise<T>,
): Promise<ExitCode> {
  const acceptsLoss = values['accept-loss'] === true;
  const { ledger, logs, faults } = await withBucket(url!, ({ traffic }, store) =>
    fillNew((disk) =>
      restoreBucket(bucketPorts(store, disk, QUIET), new Requests(traffic, retryRestore(store)), acceptsLoss),
    ).catch(async (error: unknown) => {
      throw error instanceof NoNodeError ? await orPool(error, store) : error;
    }),
  );
  const restored = logs.map(({ log }) => log);
  const done = `Restored ${counted(restored.length, 'log')} as of pack ${ledger.number} into ${dataDirOf(values)}.`;
  const lines = faults.map((fault) => `Not complete: ${fault}.`);
  if (faults.length > 0) lines.push(...logs.map(describeCounts));
  printResult(values, { restored, pack: ledger.number, faults, logs }, done, ...lines);
  return Exit.ok;
}

/** A failed restore discards its download, so it retries for longer once the store has responded. */
function retryRestore(store: ObjectStore): RetryPolicy {
  return (failures, error) =>
    store.dateMs() === null
      ? RETRY_BRIEFLY(failures, error)
      : error.failure === 'unknown' && failures < RESTORE_ATTEMPTS;
}

function describeCounts({ log, records, lostRecords, lostOffsets }: RestoredLog): string {
  const offsets = lostOffsets.map(({ first, last }) => (first === last ? first : `${first} to ${last}`));
  const lost =
    lostRecords === 0 ? 'none known to be lost' : `${lostRecords} lost (offsets ${offsets.join(', ')})`;
  return `${log}: ${counted(records, 'record')} restored, ${lost}.`;
}

/** Lists the pool instances under this prefix that are running or still have data there. */
async function instancesOf(store: ObjectStore): Promise<Instance[]> {
  return (await listInstances(store)).map(({ instance, state }) => ({ instance, state }));
}

async function orPool(error: NoNodeError, store: ObjectStore): Promise<BucketError> {
  const [first] = await instancesOf(store);
  if (first === undefined) return error;
  const example = storeOf(store, first.instance).url;
  return new BucketError(`it is a pool: name one instance, as ${example}; "sidelog bucket show" lists them`);
}

async function withBucket<T>(
  url: string,
  use: (requests: Requests, store: ClosableStore) => Promise<T>,
): Promise<T> {
  const store = await openCommandStore(url);
  const traffic = new Traffic(storePorts(store, QUIET));
  try {
    return await use(new Requests(traffic, RETRY_BRIEFLY), store);
  } catch (error) {
    if (!(error instanceof BucketError || error instanceof StoreError)) throw error;
    const advice = error instanceof BadObjectError ? `: ${BadObjectError.ADVICE}` : '';
    throw new CliError(`${store.url}: ${error.message}${advice}`);
  } finally {
    traffic.end();
    store.close();
  }
}

function describePool({ bucket, instances }: { bucket: string; instances: readonly Instance[] }): string {
  const table = tableOf(instances, {
    INSTANCE: ({ instance }) => instance,
    STATE: ({ state }) => STATES[state],
  });
  return `${bucket} is a pool. Each instance is a node under instances/INSTANCE.\n\n${table}`;
}

function describe(summary: BucketSummary): string {
  const { bucket, clusterId, owner, ack, lastPack, lastPackTime, lastBase, objects, bytes, logs } = summary;
  if (clusterId === null) return `${bucket} holds no node.\n`;
  const facts = formatTable([
    ['cluster', clusterId],
    ['owner', `${owner}, ${ack === null ? 'which has shipped nothing yet' : `acks from the ${ack}`}`],
    ['last pack', `${lastPack}, at ${lastPackTime}`],
    ['last base', lastBase === 0 ? 'none' : String(lastBase)],
    ['size', `${formatSize(bytes)} in ${counted(objects, 'object')}`],
  ]);
  if (logs.length === 0) return facts;
  return `${facts}\n${tableOf(logs, { LOG: ({ log }) => log, END: ({ nextOffset }) => nextOffset, UID: ({ logUid }) => logUid })}`;
}
