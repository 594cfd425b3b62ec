// Compaction across a crash and a change of leader.
import { featured } from '../featured.ts';
import { UNCOMPRESSED_ONLY } from '../keys/indexed-log.ts';
import { clusterCase } from '../nodes.ts';
import { define, LONG_RETENTION_MS, Requests } from './requests.ts';
import { SHORT_RETENTION_MS, Table, tombstone } from './table.ts';

const RECORDS = [
  { key: 'kept', value: 'old' },
  { key: 'deleted', value: 'old' },
  { key: 'kept', value: 'new' },
];

const killed = define(
  'killed',
  'A log is still compacted after a kill.',
  'COMPACT-3',
  { exclusive: true, needs: ['hook:kill', 'hook:start'], kills: ['srv:compaction-in-memory'] },
  async (t) => {
    const table = await Table.create(t);
    const { log } = table;
    await table.append(RECORDS);
    await table.compact(LONG_RETENTION_MS);
    await t.restart('kill');
    table.requests = new Requests(t, await featured(t));
    await table.requests.invalid('TRIM', { log, offset: BigInt(RECORDS.length) }, 'after a kill');
    await table.requests.expectCompacted(log, true, 'after a kill');
    await table.verify();
  },
);

const failover = clusterCase(
  'compaction',
  'A log that is compacted through a follower stays compacted, and the next leader runs its pass.',
  'COMPACT-3 COMPACT-7 COMPACT-12 COMPACT-13',
  {
    exclusive: true,
    needs: ['feature:compaction', 'hook:kill', 'hook:start'],
    kills: ['srv:compaction-in-memory', 'srv:copy-unmarked'],
  },
  async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const followers = await Promise.all(
      others.map(async (endpoint) => new Requests(t, await featured(t, { endpoint }))),
    );
    const table = new Table(t, followers[0]!, log);
    await table.requests.ok('ALTER_LOG', { log, compressions: UNCOMPRESSED_ONLY });
    await table.append(RECORDS);
    await nodes.until('the leader knows that the log no longer accepts gzip', () =>
      table.requests.ok('SET_KEY_INDEX', { log, enabled: 1 }),
    );
    await table.compact(SHORT_RETENTION_MS);
    await followers[1]!.expectCompacted(log, true, 'at another follower');
    await table.append([tombstone('deleted')]);
    await nodes.end(leader, 'kill');
    await nodes.led(log);
    for (const requests of followers) await requests.expectCompacted(log, true, 'after a change of leader');
    for (const requests of followers) {
      table.requests = requests;
      await table.awaitPass(() => table.verify());
      await table.verify();
    }
  },
);

export const failureCases = [killed, failover];
