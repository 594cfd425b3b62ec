// Origin cursors and groups on several nodes: through followers, and over a change of leader.
import { batchOf } from '../wire/batch.ts';
import { NONE } from '../wire/layouts.ts';
import { featured } from './featured.ts';
import { holds } from './help.ts';
import { clusterCase } from './nodes.ts';
import { ACTION, OUTCOME, Worker } from './worker.ts';

const OP = 'APPEND_ORIGIN';
const KILLS_LEADER = ['hook:kill', 'hook:start'] as const;

const cursor = clusterCase(
  'origin-cursor',
  'Appends in one write through a follower keep their order, and the next leader has their cursor.',
  'ORIG-4 ORIG-17',
  { needs: ['feature:origin', ...KILLS_LEADER], exclusive: true, kills: ['srv:cursors-in-memory'] },
  async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const texts = Array.from({ length: 50 }, (_, i) => `record ${i}`);
    const requests = texts.map((text, i) => {
      const expected = i === 0 ? NONE : BigInt(i);
      return { log, origin: 'edge', expected, next: BigInt(i + 1), batch: batchOf(text) };
    });
    const client = await featured(t, { endpoint: others[0]! });
    client.conn.write(
      Buffer.concat(requests.map((request, i) => client.bytesOf(OP, request, { id: 1000 + i }))),
    );
    for (const i of requests.keys()) await client.okAnswer(OP, 1000 + i);
    await holds(t, client, log, texts);

    await nodes.end(leader, 'kill');
    await nodes.led(log);
    for (const endpoint of others) {
      const survivor = await featured(t, { endpoint });
      await survivor.refused(OP, requests.at(-1)!, 'CURSOR_MISMATCH', { next_offset: 50n });
    }
  },
);

const group = clusterCase(
  'group',
  'Workers at different nodes share a group, and the next leader keeps their claims, tokens and attempts.',
  'GROUP-11 GROUP-32',
  { needs: ['feature:groups', ...KILLS_LEADER], exclusive: true, kills: ['settle-as:3'] },
  async (t, nodes) => {
    const { log, leader, others } = await nodes.log();
    const [one, other] = await Promise.all(
      others.map(async (endpoint) => new Worker(t, await featured(t, { endpoint }), log, 'g')),
    );
    await one!.create();
    await other!.produce('a', 'b', 'c');
    const [a, b] = await one!.gets([0, 1], { max_records: 2 });
    const c = await other!.getsOne(2, 1);
    await other!.settles(a!, ACTION.done);

    await nodes.end(leader, 'kill');
    await nodes.led(log);
    await one!.gets([]);
    await other!.extends(c, OUTCOME.ok);
    await one!.settles(a!, ACTION.done, OUTCOME.alreadySettled);
    await one!.settles(b!, ACTION.again, OUTCOME.ok, 0n);
    await other!.getsOne(1, 2);
  },
);

export const clusterFeatureCases = [cursor, group];
