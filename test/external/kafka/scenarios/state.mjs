// Compacted topics: the gaps in their offsets, and the state that Quix Streams keeps in one.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { home } from '../../../support/script-processes.mjs';
import { startNode } from '../servers.mjs';

const textAt = async (t, path) => (await fetch(`http://${t.client.connection.address}${path}`)).text();
const logStartOf = async (t, log) => JSON.parse(await textAt(t, `/v1/logs/${log}`)).logStart;
const fetchCount = async (t) =>
  Number(/_requests_total{api="Fetch"} (\d+)/.exec(await textAt(t, '/metrics'))[1]);

export const STATE_SCENARIOS = {
  'a consumer passes the gaps of a compacted topic, and waits at an end whose record is gone': {
    needs: 'basic',
    isForSidelog: true,
    isLong: true,
    expected: { values: ['a', 'b', 'new'], spins: false },
    async run(t) {
      t.useServer(await startNode());
      await t.setup.createTopic();
      const keyed = [...'aabbbb'].map((key) => ({ key, value: key }));
      // Only a plain log accepts records without a key.
      await t.http('POST', '/records', [...keyed, { value: 'no key' }, { value: 'no key' }]);
      await t.setup.call('replaceConfigs', {
        configs: { 'cleanup.policy': 'compact', 'delete.retention.ms': '1000' },
      });
      await t.until('a pass has trimmed', async () => (await logStartOf(t, t.topic)) > 0);
      const member = t.client.join();
      await member.receives('b');
      // A consumer that does not move past the empty batch must not get it again immediately.
      const before = await fetchCount(t);
      await sleep(2_000);
      const spins = (await fetchCount(t)) - before > 30;
      await t.http('POST', '/records', [{ key: 'c', value: 'new' }]);
      await member.receives('new');
      await member.stop();
      return { values: member.values, spins };
    },
  },

  'a group reads an aged topic up to its last tombstone, and commits the end': {
    needs: 'basic',
    isForSidelog: true,
    isLong: true,
    expected: { first: 'kept', count: 2, position: 5 },
    async run(t) {
      await t.setup.createTopic({ configs: { 'cleanup.policy': 'compact', 'delete.retention.ms': '1000' } });
      await t.setup.call('findCoordinator');
      const stopped = { group: `${t.group}-stopped`, offset: 1 };
      await t.until('a group exists', async () => (await t.setup.call('commitAt', stopped)) === 0);
      const values = ['kept', 'earlier', 'last'].map((key) => ({ key, value: key }));
      const tombstones = ['earlier', 'last'].map((key) => ({ key, value: null }));
      await t.http('POST', '/records', [...values, ...tombstones]);
      const report = new RegExp(`_lost_records{log="${t.topic}",position="${stopped.group}"} 1\n`);
      await t.until('a tombstone has expired', async () => report.test(await textAt(t, '/metrics')));
      const member = t.client.join();
      await t.until('the member has two records', () => member.values.length >= 2);
      await member.stop();
      const position = await t.setup.call('position');
      return { first: member.values[0], count: member.values.length, position };
    },
  },

  'a new and an outdated instance restore their state after a compaction pass': {
    needs: 'state',
    expected: [
      { a: 2, b: 1, c: 1 },
      { a: 42, b: 2 },
      { a: 43, b: 3, c: 2 },
      { a: 44, b: 4, c: 3 },
    ],
    async run(t) {
      const newFolder = () => mkdtempSync(join(home, 'state-'));
      const count = async (stateDir, words) => {
        await t.setup.call('produceBatch', { values: words, key: 'words' });
        return t.client.call('count', { stateDir, count: words.length });
      };
      await t.setup.createTopic();
      // The application would otherwise begin at the end.
      await t.setup.call('findCoordinator');
      await t.until('the group exists', async () => (await t.setup.call('commitAt', { offset: 0 })) === 0);
      const outdated = newFolder();
      const first = await count(outdated, ['a', 'b', 'a', 'c']);
      const second = await count(newFolder(), [...Array(40).fill('a'), 'b']);
      const topic = second.changelog;
      // Kafka does not compact within the time of a scenario.
      if (t.server.name === 'sidelog') {
        const end = await t.setup.call('end', { topic });
        await t.client.call('setRetention', { topic, retentionMs: 1_000 });
        await t.until('a pass has trimmed', async () => (await logStartOf(t, topic)) >= end);
        await t.client.call('setRetention', { topic, retentionMs: 86_400_000 });
      }
      const third = await count(outdated, ['a', 'b', 'c']);
      const fourth = await count(newFolder(), ['a', 'b', 'c']);
      return [first, second, third, fourth].map(({ counts }) => counts);
    },
  },
};
