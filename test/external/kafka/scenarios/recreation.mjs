// A topic is deleted and created again while its clients keep running.
import { recordOf } from '../context.mjs';

const EARLIEST = -2;

export const RECREATION_SCENARIOS = {
  'an idempotent producer continues in a recreated topic': {
    needs: 'resume',
    expected: [0, 0, 1],
    async run(t) {
      const resumeOn = `${t.topic}-resume`;
      let isPaused = false;
      const onEvent = () => {
        isPaused = true;
      };
      await t.setup.createTopic();
      const records = ['a', 'b', 'c'].map(recordOf);
      const producing = t.client.call('produce', { records, idempotent: true, resumeOn }, onEvent);
      await Promise.race([producing, t.until('the first record is stored', () => isPaused)]);
      await t.setup.recreateTopic();
      await t.client.call('signal', { name: resumeOn });
      return producing;
    },
  },

  'a connection that has read the old topic fetches at the start of the new one': {
    needs: 'raw',
    expected: 0,
    async run(t) {
      const connection = await t.client.call('connect');
      t.onClose(connection.close);
      await t.setup.createTopic();
      await t.setup.produce(['old']);
      await t.client.call('fetchAt', { connection, offset: 0 });
      await t.setup.recreateTopic();
      await t.setup.produce(['new']);
      const offset = await t.client.call('offset', { connection, time: EARLIEST });
      return t.client.call('fetchAt', { connection, offset });
    },
  },
};
