// Backups of one node of a simulated cluster, while some of that node's replicas lag behind the others.
import * as assert from 'uvu/assert';
import { CLUSTER_LOG } from '../../../src/catalog/types.ts';
import { ENGINE } from '../../../src/features/forwards/engine.ts';
import { Forwards } from '../../../src/features/forwards/forwards.ts';
import { type Backup, backUp } from '../../../src/node/backup/back-up.ts';
import { NO_SYNC_NOTE } from '../../../src/node/backup/sync-check.ts';
import { LOGS } from '../../../src/node/logs/files.ts';
import { becomeRestored } from '../../../src/node/recover.ts';
import { ModuleWrites } from '../../../src/replica/modules/writes.ts';
import { keepIdentity, readIdentity } from '../../../src/node/identity.ts';
import { HANDOFFS } from '../../../src/replica/modules/handoffs.ts';
import { buildBatch } from '../../../src/wire/batch.ts';
import { Settle } from '../../../src/wire/groups/groups.ts';
import { NONE } from '../../../src/wire/limits.ts';
import { MoveAction } from '../../../src/wire/groups/move-tasks.ts';
import { MOVE_TASKS } from '../../../src/wire/operations/move-tasks.ts';
import { ADD_PARTITIONS, PartitionAction } from '../../../src/wire/operations/topics.ts';
import { DEFAULT_SETTINGS } from '../../../src/wire/session/logs.ts';
import { NO_NOTE } from '../../../src/wire/streams/stream.ts';
import { ADMIN, forwardTo } from '../../features/forwards/edge.ts';
import { groupCalls } from '../../features/groups/calls.ts';
import { schedulesOf } from '../../features/schedules/calls.ts';
import { stallReplica } from '../../sim/mix/lagging.ts';
import type { SimNode } from '../../sim/node/sim-node.ts';
import { kill, replicaOn, Story } from '../../sim/story.ts';
import { Prng } from '../../support/prng.ts';
import { SimDisk } from '../../support/sim-disk.ts';
import { hideSyncNote } from '../../support/without-sync-note.ts';

/** Each scenario rejects with a failed assertion if the backup is wrong. */
export const SCENARIOS = new Map<string, () => Promise<void>>();

function scenario(title: string, run: () => Promise<void>): void {
  SCENARIOS.set(title, run);
}

/** Longer than one backup waits, and shorter than two. */
export const LONG_LAG_MS = 50_000;

/** A release with active version 5 records no handoffs, and today's `backup` can be run on its directory. */
let recordsHandoffs = true;
const { stage } = ModuleWrites.prototype;
ModuleWrites.prototype.stage = function (module, change) {
  if (recordsHandoffs || module !== HANDOFFS) stage.call(this, module, change);
};

/** A cluster. `n1` is backed up, and requests go to `n2`. */
export class Site {
  readonly story: Story;
  readonly n1: SimNode;
  readonly n2: SimNode;
  /** Without the server's note, only the checks of handoffs can notice a lag. */
  hasSyncNote = false;
  readonly #prng = new Prng(1);

  constructor(nodeCount: number) {
    this.story = new Story(nodeCount);
    this.n1 = this.story.nodes[0]!;
    this.n2 = this.story.nodes[1]!;
  }

  static async start(activeVersion: number, nodeCount = 3): Promise<Site> {
    const site = new Site(nodeCount);
    const empty = new SimDisk();
    await empty.makeDirectory(LOGS);
    await site.restore(empty, activeVersion);
    await site.create('jobs');
    return site;
  }

  get logs() {
    return this.n2.service!.open(ADMIN);
  }

  async restore(disk: SimDisk, activeVersion: number): Promise<void> {
    await becomeRestored(disk, true, () => this.#prng.bytes(16).toString('hex'));
    await keepIdentity(disk, { ...(await readIdentity(disk)), activeVersion });
    recordsHandoffs = activeVersion >= HANDOFFS.activeVersion;
    if (!recordsHandoffs) for (const node of this.story.nodes) node.versions = { min: 1, max: activeVersion };
    kill(...this.story.nodes);
    for (const node of this.story.nodes) node.wipe();
    this.n2.mount(disk.media);
    await this.story.start();
  }

  async create(log: string, settings = {}): Promise<void> {
    await this.story.finish(this.logs.create(log, { ...DEFAULT_SETTINGS, ...settings }));
  }

  append(log: string, value: string, node: SimNode = this.n2) {
    const append = { batch: buildBatch([{ value }]), note: NO_NOTE, expectedOffset: NONE };
    return node.service!.open(ADMIN).append({ log }, append);
  }

  async createGroup(log: string, group: string, settings = {}): Promise<void> {
    await this.story.finish(groupCalls(this.logs, log, group).create(settings));
  }

  /** Appends a job to `jobs`, claims it, and settles it. */
  async runJob(group: string, action: Settle): Promise<void> {
    const { story } = this;
    const calls = groupCalls(this.logs, 'jobs', group);
    await story.finish(this.append('jobs', 'job'));
    const [{ token }] = (await story.finish(calls.claim({ waitMs: 5_000 }))).records;
    await story.finish(calls.settle([{ token, action, delayMs: NONE, error: '' }]));
    await story.pass(1);
  }

  /** Stalls the writes of one replica of `n1`, which leads no log afterwards. */
  async lag(log: string, ms: number): Promise<void> {
    const { story, n1, n2 } = this;
    await story.pass(1);
    await story.until(() => story.cluster.unfinished() === '');
    for (const { name } of story.cluster.logs) {
      if (story.leaderOf(name) !== n1) continue;
      replicaOn(n1, name)?.group.transferLeadership(replicaOn(n2, name)?.descriptor.replicaId ?? 0);
      await story.until(() => story.leaderOf(name) === n2);
    }
    await story.pass(0.5);
    stallReplica(story.scheduler, n1, story.cluster.logs.find(({ name }) => name === log)!.uid, ms);
    // The replica stores one more entry before it stops.
    const change = { retainMs: 86_400_000 };
    if (log === CLUSTER_LOG) await story.finish(this.logs.alter({ log: 'jobs' }, change));
    else await story.finish(this.logs.putPosition({ log }, 'reader', 0, NONE));
    await story.pass(0.1);
  }

  async backUp(node: SimNode = this.n1): Promise<Backup & { disk: SimDisk; seconds: number }> {
    const { scheduler } = this.story;
    const [source, disk] = [new SimDisk(), new SimDisk()];
    source.media = node.disk.media;
    if (!this.hasSyncNote) hideSyncNote(source);
    await disk.makeDirectory(LOGS);
    const sleep = (ms: number) => new Promise<void>((resolve) => scheduler.after(ms * 1000, resolve));
    const beganUs = scheduler.nowUs;
    const monotonicMs = () => scheduler.nowUs / 1000;
    const ports = { source, target: disk, sleep, yieldTurn: () => sleep(0), monotonicMs };
    const backup = await this.story.finish(backUp(ports));
    const warnings = backup.warnings.filter((line) => this.hasSyncNote || line !== NO_SYNC_NOTE);
    return { ...backup, warnings, disk, seconds: (scheduler.nowUs - beganUs) / 1e6 };
  }

  /** Expects a fault while `log` lags, and then a backup that waits until it has `nextOffset` records. */
  async expectWait(log: string, nextOffset: number, fault = /is behind and lacks/): Promise<void> {
    const failed = await this.backUp();
    assert.equal([failed.faults.length, failed.warnings], [1, []], JSON.stringify(failed.faults));
    assert.match(failed.faults[0]!, `"${log}"`);
    assert.match(failed.faults[0]!, fault);
    assert.ok(failed.seconds >= 30 && failed.seconds < 35, `${failed.seconds} s`);
    const { faults, warnings, logs } = await this.backUp();
    assert.equal([faults, warnings], [[], []]);
    assert.is(logs.find((copy) => copy.log === log)!.nextOffset, nextOffset);
  }

  async expectComplete(): Promise<void> {
    await this.story.pass(2);
    const { faults, warnings, seconds } = await this.backUp();
    assert.equal([faults, warnings], [[], []]);
    assert.ok(seconds < 1, `${seconds} s`);
  }
}

/** Starts a forward of `jobs` on every node, whose endpoint rejects every record. */
function startRejectedForward({ story }: Site): Forwards[] {
  const send = async () => ({ status: 400, retryAfterMs: 0, text: '' });
  const upstream = { kind: 'http', joinsWith: () => () => true, send, close: () => {} };
  const forwards = [forwardTo(upstream, { log: 'jobs', deadLetterLog: 'out.dead' })];
  return story.nodes.map(({ node, service }) => {
    const engine = new Forwards({
      node: node!,
      service: service!,
      forwards,
      engine: ENGINE,
      random: () => 0.5,
    });
    void engine.begin();
    return engine;
  });
}

/** Creates the queue `jobs` with one message in its dead-letter queue `dead`. */
async function createQueues(site: Site): Promise<void> {
  await site.create('dead');
  await site.createGroup('dead', 'sqs');
  await site.createGroup('jobs', 'sqs', { deadLog: 'dead', sharesDeadLog: true });
  await site.runJob('sqs', Settle.DEAD);
}

async function startMoveTask({ story, logs }: Site): Promise<void> {
  const request = { log: 'dead', group: 'sqs', action: MoveAction.START, id: '', destination: '', rate: 0 };
  await story.finish(logs.invoke(MOVE_TASKS, request));
  await story.pass(2);
}

function schedule({ story, logs }: Site, afterMs: number) {
  const request = { batch: buildBatch([{ value: 'later' }]), due: { afterMs } };
  return story.finish(schedulesOf(logs).add({ log: 'jobs' }, request));
}

for (const version of [5, 9]) {
  scenario(`version ${version}: a backup waits for a group's first and later dead letters`, async () => {
    const site = await Site.start(version);
    await site.createGroup('jobs', 'mail');
    for (const count of [1, 2]) {
      await site.lag('jobs.mail.dead', LONG_LAG_MS);
      await site.runJob('mail', Settle.DEAD);
      await site.expectWait('jobs.mail.dead', count);
    }
    assert.is(replicaOn(site.n1, 'jobs')!.state.modules.has(HANDOFFS), version === 9);
  });

  scenario(`version ${version}: a backup waits for a forward's dead letters`, async () => {
    const site = await Site.start(version);
    startRejectedForward(site);
    await site.story.pass(3);
    for (const count of [1, 2]) {
      await site.lag('out.dead', LONG_LAG_MS);
      await site.story.finish(site.append('jobs', 'rejected'));
      await site.story.pass(2);
      await site.expectWait('out.dead', count);
    }
  });

  scenario(
    `version ${version}: a backup waits for the target of pending and appended scheduled records`,
    async () => {
      const site = await Site.start(version);
      await site.lag('jobs', LONG_LAG_MS);
      await schedule(site, 3_600_000);
      await site.story.pass(2);
      await site.expectWait('jobs', 0);
      await site.lag('jobs', LONG_LAG_MS);
      await schedule(site, 100);
      await site.story.pass(7);
      await site.expectWait('jobs', 1);
    },
  );

  scenario(`version ${version}: a deleted, recreated or changed dead-letter log is no fault`, async () => {
    const site = await Site.start(version);
    const { story } = site;
    await site.createGroup('jobs', 'mail');
    await site.runJob('mail', Settle.DEAD);
    await story.finish(groupCalls(site.logs, 'jobs', 'mail').alter({ deadLog: 'other' }));
    await site.expectComplete();
    await site.runJob('mail', Settle.DEAD);
    await story.finish(site.logs.delete({ log: 'other' }));
    await site.expectComplete();
    await site.create('other');
    await story.pass(2);
    const { faults, warnings } = await site.backUp();
    assert.equal([faults, warnings.length], [[], version === 9 ? 0 : 1]);
  });
}

scenario('a backup waits for the dead letters of a group that has been deleted', async () => {
  const site = await Site.start(9);
  await site.createGroup('jobs', 'mail');
  await site.lag('jobs.mail.dead', LONG_LAG_MS);
  await site.runJob('mail', Settle.DEAD);
  await site.story.finish(groupCalls(site.logs, 'jobs', 'mail').delete());
  await site.expectWait('jobs.mail.dead', 1);
});

scenario('a backup waits for the dead letter that replaces one which was rejected again', async () => {
  const site = await Site.start(9);
  const [, forwards] = startRejectedForward(site);
  await site.story.pass(3);
  await site.story.finish(site.append('jobs', 'rejected'));
  await site.lag('out.dead', LONG_LAG_MS);
  await site.story.finish(forwards!.retryDead(ADMIN, 'out', {}));
  await site.story.pass(2);
  await site.expectWait('out.dead', 2);
});

scenario('a backup waits for results, and is complete again after a restore', async () => {
  const site = await Site.start(9);
  await site.createGroup('jobs', 'mail', { resultsMs: 3_600_000 });
  await site.lag('jobs.mail.results', LONG_LAG_MS);
  await site.runJob('mail', Settle.DONE);
  await site.expectWait('jobs.mail.results', 1);
  await site.restore((await site.backUp()).disk, 9);
  await site.expectComplete();
});

scenario('a backup waits for a message that a move task or retry-dead has moved', async () => {
  const site = await Site.start(9);
  await createQueues(site);
  await site.lag('jobs', LONG_LAG_MS);
  await startMoveTask(site);
  await site.expectWait('jobs', 2);

  await site.runJob('sqs', Settle.DEAD);
  await site.lag('jobs', LONG_LAG_MS);
  await site.story.finish(groupCalls(site.logs, 'jobs', 'sqs').retryDead(0));
  await site.story.pass(1);
  await site.expectWait('jobs', 4);
});

scenario('below version 6, a backup warns that it cannot check results and redrives', async () => {
  const site = await Site.start(5);
  await createQueues(site);
  await site.expectComplete();
  await startMoveTask(site);
  await site.createGroup('jobs', 'mail', { resultsMs: 3_600_000 });
  await site.runJob('mail', Settle.DONE);
  const { faults, warnings, seconds } = await site.backUp();
  assert.equal([faults, warnings.length, seconds < 1], [[], 2, true]);
  assert.match(warnings.join('\n'), /moved out of queue "dead".*take another backup/);
  assert.match(warnings.join('\n'), /results in log "jobs.mail.results".*take another backup/);
  for (const log of ['jobs', 'dead']) assert.not(replicaOn(site.n1, log)!.state.modules.has(HANDOFFS));
});

scenario('a backup waits for a target that is newer than the catalog of its node', async () => {
  const site = await Site.start(9);
  await site.lag(CLUSTER_LOG, LONG_LAG_MS);
  // A node applies its catalog before the entries are on its disk, so the creation of replicas must stall too.
  stallReplica(site.story.scheduler, site.n1, 'tmp-', LONG_LAG_MS);
  await site.createGroup('jobs', 'mail');
  await site.runJob('mail', Settle.DEAD);
  await site.expectWait('jobs.mail.dead', 1, /has not created its replica/);
});

scenario('uncommitted records at the same offsets do not count as the moved message', async () => {
  const site = await Site.start(9);
  const { story, n1 } = site;
  await createQueues(site);
  await story.transfer('jobs', n1);
  story.cutOff(n1);
  for (let i = 0; i < 3; i++) site.append('jobs', 'uncommitted', n1).catch(() => {});
  await story.pass(8);
  // The replica keeps its uncommitted records, because their truncation needs a sync.
  stallReplica(story.scheduler, n1, story.cluster.catalog!.named('jobs')!.uid, LONG_LAG_MS);
  await startMoveTask(site);
  story.network.heal();
  await story.pass(5);
  await site.expectWait('jobs', 2);
});

scenario('a backup waits for a new replica that is still being filled', async () => {
  const site = await Site.start(9);
  const { story, n1 } = site;
  for (let i = 0; i < 5; i++) await story.finish(site.append('jobs', 'x'.repeat(60_000)));
  await story.pass(2);
  const { uid } = story.cluster.catalog!.named('jobs')!;
  kill(n1);
  n1.disk.vanish(`${LOGS}/${uid}`);
  n1.start();
  await story.until(() => replicaOn(n1, 'jobs') !== null);
  stallReplica(story.scheduler, n1, uid, LONG_LAG_MS);
  await story.pass(2);
  await site.expectWait('jobs', 5, /is not in sync yet/);
});

scenario('an undeleted target is no fault, with one replica or with three', async () => {
  for (const replication of [1, 3]) {
    const site = await Site.start(9);
    const { story } = site;
    const { directory } = site.n2.node!;
    await site.create('dead', { replication });
    await site.createGroup('jobs', 'mail', { deadLog: 'dead' });
    await site.runJob('mail', Settle.DEAD);
    const { uid, members } = story.cluster.catalog!.named('dead')!;
    await story.finish(site.logs.delete({ log: 'dead' }));
    await story.pass(2);
    await story.finish(directory.undelete('dead', uid));
    await story.pass(3);
    await story.until(() => story.cluster.unfinished() === '');
    for (const node of story.nodes) {
      const hasReplica = members.some(({ nodeId }) => nodeId === node.nodeId);
      const { faults, warnings, seconds } = await site.backUp(node);
      const expected = hasReplica ? [] : ['log "dead" is stored only on other nodes'];
      assert.equal([faults, warnings, seconds < 1], [expected, [], true]);
    }
  }
});

scenario('a log that is recreated while the backup waits appears once', async () => {
  const site = await Site.start(9);
  const { story } = site;
  await site.create('events');
  await site.createGroup('jobs', 'mail');
  await site.lag('jobs.mail.dead', 20_000);
  await site.runJob('mail', Settle.DEAD);
  const recreate = () =>
    site.logs.delete({ log: 'events' }).then(() => site.logs.create('events', DEFAULT_SETTINGS));
  story.scheduler.after(2_000_000, () => void recreate());
  const { faults, logs } = await site.backUp();
  const uids = logs.filter(({ log }) => log === 'events').map(({ logUid }) => logUid);
  assert.equal([faults, uids], [[], [story.cluster.catalog!.named('events')!.uid]]);
});

scenario(
  "a backup waits until a replica has stored its log's growth, and restores the whole topic",
  async () => {
    const site = await Site.start(8);
    const { story, n1, n2 } = site;
    await story.finish(site.append('jobs', 'a'));
    await story.transfer('jobs', n2);
    const { uid } = story.cluster.catalog!.named('jobs')!;
    const endUs = story.scheduler.nowUs + LONG_LAG_MS * 1000;
    n1.delayDisk = ({ path }, proceed) => {
      const isDelayed = path.includes(`${uid}/log.json`) && story.scheduler.nowUs < endUs;
      if (isDelayed) story.scheduler.after(endUs - story.scheduler.nowUs, proceed);
      return isDelayed;
    };
    await story.finish(
      site.logs.invoke(ADD_PARTITIONS, { log: 'jobs', action: PartitionAction.GROW, value: 2 }),
    );
    await story.finish(site.append('jobs.p1', 'b'));
    assert.match((await site.backUp()).faults.join(), '"jobs" is not in sync yet');
    const { faults, disk } = await site.backUp();
    assert.equal(faults, []);
    await site.restore(disk, 8);
    assert.equal([await story.read(n2, 'jobs.p0'), await story.read(n2, 'jobs.p1')], [['0:a'], ['0:b']]);
  },
);
