// Quix Streams keeps its state in a compacted topic.
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { home } from '../../../support/script-processes.mjs';

const EARLIEST = -2;

export const STATE_SCENARIOS = {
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
      // Kafka compacts without moving the start, and not within the time of a scenario.
      if (t.server.name === 'sidelog') {
        const end = await t.setup.call('end', { topic });
        await t.client.call('setRetention', { topic, retentionMs: 1_000 });
        await t.until(
          'a pass has trimmed',
          async () => (await t.setup.call('offset', { topic, time: EARLIEST })) >= end,
        );
        await t.client.call('setRetention', { topic, retentionMs: 86_400_000 });
      }
      const third = await count(outdated, ['a', 'b', 'c']);
      const fourth = await count(newFolder(), ['a', 'b', 'c']);
      return [first, second, third, fourth].map(({ counts }) => counts);
    },
  },
};
