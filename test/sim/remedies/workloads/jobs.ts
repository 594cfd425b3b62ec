// Two groups on one log, with results and dead letters. An unfinished job must run unless its record is destroyed, and
// a finished job must not run again unless the entry that finished it is erased.
import { ORIGINS } from '../../../../src/replica/modules/forwards/origins.ts';
import { GROUPS } from '../../../../src/replica/modules/groups/groups.ts';
import { HANDOFFS } from '../../../../src/replica/modules/handoffs.ts';
import { ErrorCode } from '../../../../src/wire/errors.ts';
import type { GroupChanges } from '../../../../src/wire/groups/group-settings.ts';
import { type ClaimedRecord, contentOf, GROUP_BY_KEY, Settle } from '../../../../src/wire/groups/groups.ts';
import { ResultKind, resultsLogOf } from '../../../../src/wire/groups/job-outcomes.ts';
import { NONE } from '../../../../src/wire/limits.ts';
import {
  ALTER_GROUP,
  CLAIM,
  DEFINE_GROUP,
  GET_GROUP_CONFIG,
  INSPECT_GROUPS,
  RETRY_DEAD,
  SETTLE,
} from '../../../../src/wire/operations/groups.ts';
import { COMPLETE, JOB_STATUS } from '../../../../src/wire/operations/outcomes.ts';
import { From } from '../../../../src/wire/ops.ts';
import { ignore } from '../../mix/mix.ts';
import type { Footprint } from '../loss.ts';
import type { Recorder } from '../recorder.ts';
import { append, countOf, create, outcomeOf, stateOf } from '../requests.ts';
import type { Client, RemedySite } from '../site.ts';
import type { Branch, Workload } from '../workload.ts';
import { DeletedGroup } from './deleted-group.ts';

const LOG = 'jobs';

interface GroupHistory {
  readonly names: { readonly log: string; readonly group: string };
  readonly flags: number;
  readonly changes: GroupChanges;
  definition: Footprint;
  /** The request that completed each job, or declared it dead. */
  readonly endings: Map<string, Footprint>;
}

export class JobWorkload implements Workload {
  readonly log = LOG;
  readonly modules = [GROUPS];
  readonly clusterModules = [HANDOFFS];
  readonly #values: string[] = [];
  readonly #groups: GroupHistory[] = [];
  readonly #deleted = new DeletedGroup(`${LOG}-reports`);

  async build(recorder: Recorder): Promise<void> {
    const { client, prng } = recorder;
    const write = (): Promise<unknown> => {
      const record = { key: `tenant-${prng.next(5)}`, value: recorder.newValue() };
      this.#values.push(record.value);
      return recorder.track(() => append(client, LOG, record));
    };
    await create(client, LOG);
    for (const name of ['mail', 'audit']) {
      const extras = name === 'mail' ? { resultsMs: 86_400_000 } : {};
      const group: GroupHistory = {
        names: { log: LOG, group: name },
        flags: prng.pick([0, 0, GROUP_BY_KEY]),
        changes: {
          ...extras,
          fair: prng.chance(0.3),
          leaseMs: 2_000,
          delayMs: 100,
          deadLog: `${LOG}-dead-${name}`,
        },
        definition: new Map(),
        endings: new Map(),
      };
      group.definition = await recorder.track(() => define(client, group));
      this.#groups.push(group);
      await write();
      await recorder.shuffle(3, 5, [write, write, ...this.#groups.map((one) => () => work(recorder, one))]);
    }
    await recorder.shuffle(0, 6, [write]);
    await this.#deleted.build(recorder);
  }

  async runDegraded(site: RemedySite): Promise<void> {
    await outcomeOf(stateOf(site.client, resultsLogOf(LOG, 'mail')));
    // A job that finishes while its results log is stopped has no result, which no remedy can change.
    const storesResults = site.replicasOf(resultsLogOf(LOG, 'mail'))[0]?.condition.writes === 0;
    for (let round = 0; round < 10; round++) {
      for (const group of this.#groups.slice(storesResults ? 0 : 1)) await runAvailable(site, group);
      await site.sleep(500);
    }
  }

  async resume(branch: Branch): Promise<void> {
    for (const group of this.#groups) await this.#resumeGroup(branch, group);
    await this.#deleted.resume(branch);
  }

  async #resumeGroup({ site, client, loss, facts }: Branch, group: GroupHistory): Promise<void> {
    const { names, endings } = group;
    const config = await client.invoke(GET_GROUP_CONFIG, names).catch(ignore(ErrorCode.GROUP_NOT_FOUND));
    const definitions = config === null && loss.erases(group.definition);
    facts.add(`the existence of group ${names.group}`, config !== null, { definitions });
    if (config === null) await define(client, group);
    const { resultsMs } = group.changes;
    // The remedy advises this for a results log that may have lost the binding to its source.
    if (
      resultsMs !== undefined &&
      loss.log.name === resultsLogOf(LOG, names.group) &&
      loss.hitsModule(ORIGINS)
    )
      await client.invoke(ALTER_GROUP, { ...names, changes: { resultsMs } });
    await drain(site, group);
    await client.invoke(RETRY_DEAD, { ...names, maxRecords: 0 });
    await drain(site, group);
    for (const [offset, value] of this.#values.entries()) {
      const ending = endings.get(value) ?? new Map();
      const runs = countOf(site.deliveries, `${names.group} ${value}`);
      const isDestroyed = loss.hasRecord(value);
      facts.add(`the run count of ${value} in ${names.group}`, runs, {
        definitions: definitions && runs > 0,
        records: runs === 0 && isDestroyed,
        groups: runs > 0 && loss.erases(ending),
      });
      if (group.changes.resultsMs === undefined) continue;
      const result = await resultOf(client, group, offset);
      const isMissing = !result.startsWith('<');
      facts.add(`the result of ${value}`, result, {
        records: isMissing && isDestroyed,
        keys: isMissing && loss.log.name !== LOG && loss.hasGapAfter(value),
      });
    }
  }

  async probe({ site, client, facts }: Branch, value: string): Promise<void> {
    const before = site.deliveries.length;
    const offset = await append(client, LOG, { key: 'tenant-0', value });
    for (const group of this.#groups) {
      for (const job of await claim(client, group, 1, 5_000)) await fail(client, group, job);
      await drain(site, group);
      await client.invoke(RETRY_DEAD, { ...group.names, maxRecords: 0 });
      await drain(site, group);
    }
    facts.add(
      `the list of runs after ${value}`,
      site.deliveries.slice(before).filter((run) => run.includes(LOG)),
    );
    facts.add(`the result of ${value}`, await resultOf(client, this.#groups[0]!, offset));
  }
}

function define(client: Client, { names, flags, changes }: GroupHistory): Promise<unknown> {
  return client.invoke(DEFINE_GROUP, { ...names, flags, changes, from: From.EARLIEST, value: 0 });
}

async function claim(
  client: Client,
  { names }: GroupHistory,
  maxRecords: number,
  waitMs = 0,
): Promise<ClaimedRecord[]> {
  return (await client.invoke(CLAIM, { ...names, maxRecords, maxBytes: 0, waitMs, leaseMs: 0 })).records;
}

function valueIn({ record }: ClaimedRecord): string {
  return String(contentOf(record)!.value);
}

function complete(client: Client, { names }: GroupHistory, job: ClaimedRecord): Promise<unknown> {
  const completion = { token: job.token, resultKind: ResultKind.BYTES, result: Buffer.from(valueIn(job)) };
  return client.invoke(COMPLETE, { ...names, completions: [completion] });
}

function fail(client: Client, { names }: GroupHistory, { token }: ClaimedRecord): Promise<unknown> {
  return client.invoke(SETTLE, {
    ...names,
    settlements: [{ token, action: Settle.DEAD, delayMs: NONE, error: 'failed' }],
  });
}

/** Claims a few jobs. Each succeeds, dies, or stays claimed. */
async function work(recorder: Recorder, group: GroupHistory): Promise<void> {
  const { site, client, prng } = recorder;
  for (const job of prng.shuffle(await claim(client, group, prng.between(1, 3), 100))) {
    if (group.endings.size > 0 && prng.chance(0.15)) continue;
    // The server writes a dead letter after its response.
    const end = (): Promise<unknown> =>
      prng.chance(0.75) ? complete(client, group, job) : fail(client, group, job).then(() => site.sleep(300));
    group.endings.set(valueIn(job), await recorder.track(end));
  }
}

async function runAvailable({ client, deliveries }: RemedySite, group: GroupHistory): Promise<void> {
  const jobs = await claim(client, group, 50);
  deliveries.push(...jobs.map((job) => `${group.names.group} ${valueIn(job)}`));
  await Promise.all(jobs.map((job) => complete(client, group, job)));
}

function drain(site: RemedySite, group: GroupHistory): Promise<void> {
  return site.until(`group ${group.names.group} finishes its backlog`, async () => {
    await runAvailable(site, group);
    return (await site.client.invoke(INSPECT_GROUPS, group.names)).groups[0]!.backlog === 0;
  });
}

async function resultOf(client: Client, { names }: GroupHistory, offset: number): Promise<string> {
  const request = client.invoke(JOB_STATUS, { ...names, offset, letterOffset: NONE, waitMs: 0 });
  const code = await outcomeOf(request);
  if (code !== 'OK') return code;
  const { outcome, result, resultKind } = await request;
  return resultKind === ResultKind.BYTES ? String(result) : `outcome ${outcome} without a result: ${result}`;
}
