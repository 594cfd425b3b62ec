// Everything that a release can store. The release writes it through its own library, and today's library checks it.
import * as assert from 'uvu/assert';
import { finalOutput } from '../../client/tasks/queues.ts';
import { KafkaClient } from '../../kafka/support/client.ts';
import { commit, committed, joinGroup, nonMember } from '../../kafka/support/groups.ts';
import { readValues } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { checkContents, checkTrash, writeContents } from '../contents.ts';
import { ModuleContents } from '../module-contents.ts';
import { type Build, current, withClient } from '../release.ts';

/** The first active version with each feature. */
export const SINCE = { modules: 2, buckets: 3, crons: 4, tasks: 5, kafka: 6, writeJournal: 7 } as const;

const CRON = '0 9 1 1 *';
const WEEK_MS = 7 * 86_400_000;

export interface Written {
  readonly activeVersion: number;
  readonly basic: Awaited<ReturnType<typeof writeContents>>;
  readonly modules: ModuleContents['history'] | undefined;
  /** A finished job and an open one. A restore gives them other ids. */
  readonly jobIds: { readonly finished: string; readonly open: string } | undefined;
}

/** The servers of one fixture, with the flags that its contents need. */
export class Contents {
  readonly flags: string[];
  readonly #address: string;
  readonly #modules: ModuleContents | null;

  private constructor(address: string, activeVersion: number, modules: ModuleContents | null) {
    this.flags = [...(modules?.flags ?? []), ...(activeVersion >= SINCE.kafka ? ['--kafka'] : [])];
    this.#address = address;
    this.#modules = modules;
  }

  static async prepare(
    addresses: string[],
    source: Pick<Written, 'activeVersion'> & Partial<Written>,
  ): Promise<Contents> {
    const { activeVersion, modules: history } = source;
    const modules = activeVersion >= SINCE.modules ? await ModuleContents.prepare(addresses, history) : null;
    return new Contents(addresses[0]!, activeVersion, modules);
  }

  async write(release: Build): Promise<Written> {
    const { activeVersion } = release;
    const address = this.#address;
    const basic = await writeContents(release, address);
    await this.#modules?.write(release);
    if (activeVersion >= SINCE.crons) await writeCronAndIndex(release, address);
    const jobIds = activeVersion >= SINCE.tasks ? await writeTasks(release, address) : undefined;
    if (activeVersion >= SINCE.kafka) await writeKafka(address);
    return { activeVersion, basic, modules: this.#modules?.history, jobIds };
  }

  /** Also finishes the open work, so it can be called only once. Backups and buckets do not have the trash. */
  async check(written: Written, { isRestored = false, hasTrash = true } = {}): Promise<void> {
    const address = this.#address;
    await checkContents(address, written.basic, { isRestored });
    if (hasTrash) await checkTrash(address, written.basic);
    await this.#modules?.carryOn({ isRestored });
    if (this.#modules !== null) await checkNewerGroupFeatures(address);
    if (written.activeVersion >= SINCE.crons) await checkCronAndIndex(address);
    if (written.jobIds !== undefined)
      await checkTasks(address, isRestored ? [] : Object.values(written.jobIds));
    if (written.activeVersion >= SINCE.kafka) await checkKafka(address);
  }
}

/** A group of any release must accept the changes that later active versions have added. */
function checkNewerGroupFeatures(address: string): Promise<void> {
  return withClient(current, address, async (client) => {
    const names = ['tasks', 'mail'] as const;
    await client.groups.alter(...names, { maxAttempts: 5, fair: true });
    const { jobs } = await client.groups.listJobs(...names, { state: 'dead' });
    assert.equal([jobs.length, jobs[0].offset, jobs[0].error], [2, 1, 'no such user']);
    await client.groups.retryJob(...names, 1);
    const [job] = await client.claim(...names, { maxWaitMs: 10_000 });
    assert.is(String(job.record.value), 'dead');
  });
}

function writeCronAndIndex(release: Build, address: string): Promise<void> {
  return withClient(release, address, async (client) => {
    await client.logs.create('reports');
    await client.cron.set('reports', 'yearly', { value: 'report' }, { expression: CRON });
    await client.logs.create('chat', { keyIndex: true });
    await client.produce(
      'chat',
      ['a1', 'b1', 'a2'].map((value) => ({ key: value[0], value })),
    );
  });
}

function checkCronAndIndex(address: string): Promise<void> {
  return withClient(current, address, async (client) => {
    const crons = await client.cron.list('reports');
    assert.equal(
      crons.map(({ name, expression }) => [name, expression]),
      [['yearly', CRON]],
    );
    const values: string[] = [];
    for await (const { value } of client.followKey('chat', 'a', { from: 'earliest' })) {
      if (values.push(String(value)) === 2) break;
    }
    assert.equal(values, ['a1', 'a2']);
  });
}

/** The task stores a step with output. If its input says so, its first attempt then fails. */
function openQueue({ library }: Build, address: string) {
  const queue = new library.Queue('letters', { connection: address, delayMs: 0, resultsMs: WEEK_MS });
  const steps: string[] = [];
  let stop = new AbortController();
  const task = queue.task('send', async ({ fails }, job) => {
    stop.abort();
    const step = (name: string): Promise<string> =>
      job.step(name, async () => {
        steps.push(name);
        await job.emit(name);
        return name;
      });
    const first = await step('a');
    if (fails && job.attempt === 1) throw new Error('the first attempt fails');
    return first + (await step('b'));
  });
  const runAttempt = (): Promise<unknown> => {
    stop = new AbortController();
    return queue.work({ signal: stop.signal, onError() {} });
  };
  return { queue, task, steps, runAttempt };
}

async function writeTasks(release: Build, address: string): Promise<Written['jobIds']> {
  const { queue, task, runAttempt } = openQueue(release, address);
  const run = async (fails: boolean): Promise<string> => {
    const { id } = await task.enqueue({ fails });
    await runAttempt();
    return id;
  };
  const ids = { finished: await run(false), open: await run(true) };
  await queue.close();
  return ids;
}

async function checkTasks(address: string, ids: readonly string[]): Promise<void> {
  const { queue, steps, runAttempt } = openQueue(current, address);
  try {
    await runAttempt();
    assert.equal(steps, ['b'], 'the stored step does not run again');
    for (const id of ids) {
      assert.is(await finalOutput(queue, id), 'ab[done]');
      assert.is(await queue.result(id), 'ab');
    }
  } finally {
    await queue.close();
  }
}

/** The client sends only the request versions that the first release with Kafka's protocol accepts. */
async function connectOldClient(address: string): Promise<KafkaClient> {
  const versions = {
    Metadata: 8,
    Produce: 8,
    Fetch: 11,
    JoinGroup: 5,
    SyncGroup: 3,
    OffsetCommit: 7,
    OffsetFetch: 5,
  };
  const client = await KafkaClient.connect(address);
  const call = client.call.bind(client);
  client.call = (api, request) => call(api, request, versions[api.name]);
  return client;
}

/** At active version 6, the member holds a lease. From version 7 on, the coordinator stores the group. */
async function writeKafka(address: string): Promise<void> {
  const client = await connectOldClient(address);
  await client.createTopics('clicks');
  assert.is((await client.produce('clicks', ['a', 'b', 'c'])).error, 0);
  const member = await joinGroup(client, 'members', ['clicks']);
  await committed(client, 'members', 'clicks');
  await client.fetch('clicks', 0);
  assert.is(await commit(client, member, 'clicks', 2), 0);
  assert.is(await commit(client, nonMember('tool'), 'clicks', 1), 0);
  client.close();
}

async function checkKafka(address: string): Promise<void> {
  assert.equal(await withClient(current, address, (client) => readValues(client, 'clicks')), ['a', 'b', 'c']);
  const client = await KafkaClient.connect(address);
  const offsetOf = async (group: string): Promise<number> => {
    const fetchOffset = async () => {
      const response = await committed(client, group, 'clicks');
      return response.error === 0 && response;
    };
    return (await until(fetchOffset)).offset;
  };
  try {
    assert.equal([await offsetOf('members'), await offsetOf('tool')], [2, 1]);
    assert.is(await commit(client, nonMember('tool'), 'clicks', 3), 0);
    assert.is(await offsetOf('tool'), 3);
  } finally {
    client.close();
  }
}
