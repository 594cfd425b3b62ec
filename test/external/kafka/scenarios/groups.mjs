// Consumer groups.
import assert from 'node:assert/strict';
import { LONG_SESSION_MS, outcomeOf, range } from '../context.mjs';
import { loadKafkajs } from '../programs.mjs';
import { startNode } from '../servers.mjs';

/** The shortest session timeout that Kafka allows by default. */
const SHORT_SESSION_MS = 6000;

/** `first` reads two records, and `second` waits. After `endFirst`, `second` must read only the third record. */
async function failOver(t, options, firstClient, endFirst) {
  await t.setup.createTopic();
  await t.setup.produce(['a', 'b']);
  const first = firstClient.join({ clientId: 'first', ...options });
  await first.receives('b');
  await t.untilPosition(2);
  const second = t.client.join({ clientId: 'second', ...options, sessionMs: LONG_SESSION_MS });
  // Kafka's DescribeGroups does not know the groups of KIP-848.
  if (options.protocol !== 'consumer') await t.untilMembers(2);
  await endFirst(first);
  await t.setup.produce(['c']);
  await second.receives('c');
  await t.untilPosition(3);
  return [first.values, second.values];
}

/** The frozen member commits the first record after another member has committed the third. */
async function freeze(t, cooperative) {
  await t.setup.createTopic();
  await t.setup.produce(['a']);
  const frozenClient = t.startProcess();
  const frozen = frozenClient.join({
    clientId: 'z',
    cooperative,
    sessionMs: SHORT_SESSION_MS,
    commitOn: 'thawed',
  });
  await frozen.receives('a');
  const idBefore = await t.memberId();
  frozenClient.driver.kill('SIGSTOP');
  await t.setup.produce(['b', 'c']);
  const successor = t.client.join({ clientId: 'a', cooperative });
  await successor.receives('c');
  await t.untilPosition(3);
  const thawing = frozenClient.call('signal', { name: 'thawed' });
  frozenClient.driver.kill('SIGCONT');
  await thawing;
  await t.until('the thawed member has tried to commit', () => frozen.commits.length > 0);
  const position = await t.setup.call('position');
  await successor.stop();
  await t.setup.produce(['d']);
  await frozen.receives('d');
  await t.untilPosition(4);
  return { position, hasSameId: idBefore === (await t.memberId()) };
}

/** The new log is longer than the member's offset, so a member that kept its offset would skip records. */
async function recreate(t, options) {
  await t.setup.createTopic();
  await t.setup.produce(['a', 'b']);
  const member = t.client.join(options);
  await member.receives('b');
  await t.untilPosition(2);
  await t.http('DELETE');
  await t.http('PUT', '', {});
  await t.http(
    'POST',
    '/records',
    [...'cdef'].map((value) => ({ value })),
  );
  await member.receives('f');
  await t.untilPosition(4);
  return [...new Set(member.values)].join('');
}

/**
 * The server has stored the group, so the member keeps its id and its partition. The exception is kafkajs, if the kill
 * makes it forget its only broker: it then replaces its consumer, and the new one joins without an id.
 */
async function restartServer(t, options) {
  const server = t.useServer(await startNode());
  await t.setup.createTopic();
  await t.setup.produce(['a']);
  const member = t.client.join(options);
  await t.untilPosition(1);
  const idBefore = await t.memberId();
  await server.restart();
  await t.setup.produce(['b']);
  await member.receives('b');
  await t.untilPosition(2);
  const hasSameId = (await t.memberId()) === idBefore;
  assert.equal(
    hasSameId,
    !member.restarts.includes('KafkaJSNoBrokerAvailableError'),
    `restarts: ${member.restarts}`,
  );
  return member.values.join('');
}

/** Three members read three topics of one partition. Ranges would give all of them to one member. */
async function shareUniformly(t) {
  const topics = range(0, 3).map((i) => `${t.topic}-${i}`);
  for (const topic of topics) await t.setup.createTopic({ topic });
  const members = topics.map(() => t.client.join({ topics, protocol: 'consumer', assignor: 'uniform' }));
  let round = 0;
  await t.until('each member reads one topic', async () => {
    const values = topics.map((topic) => `${topic} ${round}`);
    round++;
    for (const [i, topic] of topics.entries()) await t.setup.produce([values[i]], { topic });
    const readers = () => values.map((value) => members.find((member) => member.values.includes(value)));
    await t.until('the group reads every topic', () => readers().every(Boolean));
    return new Set(readers()).size === members.length;
  });
}

/** Returns what each member reads. A member whose assignment lacks its topic will never read it. */
async function subscribeDifferently(t) {
  const { MemberAssignment } = loadKafkajs().AssignerProtocol;
  const topicOf = (name) => `${t.topic}-${name}`;
  const members = new Map();
  for (const name of ['a', 'b']) {
    await t.setup.createTopic({ topic: topicOf(name) });
    members.set(name, t.client.join({ clientId: name, topics: [topicOf(name)] }));
    await t.untilMembers(members.size);
  }
  for (const { clientId, assignment } of (await t.setup.call('describeGroup')).members) {
    const topic = topicOf(clientId);
    await t.setup.produce([clientId], { topic });
    if (MemberAssignment.decode(assignment)?.assignment[topic])
      await members.get(clientId).receives(clientId);
  }
  return [...members.values()].map(({ values }) => values);
}

function scenariosOfAssignor(assignor) {
  const cooperative = assignor === 'cooperative';
  const needs = cooperative ? 'cooperative' : 'basic';
  const expected = [['a', 'b'], ['c']];
  return {
    [`failover after a close, ${assignor}`]: {
      needs,
      expected,
      run: (t) => failOver(t, { cooperative }, t.client, (first) => first.stop()),
    },
    [`failover after a kill, ${assignor}`]: {
      needs,
      expected,
      run(t) {
        const doomed = t.startProcess();
        return failOver(t, { cooperative, sessionMs: SHORT_SESSION_MS }, doomed, () => doomed.driver.kill());
      },
    },
    [`a frozen member does not move the position back, ${assignor}`]: {
      needs: `${needs} commit`,
      expected: { position: 3, hasSameId: false },
      run: (t) => freeze(t, cooperative),
    },
    // Kafka has no equivalent: whether its consumers notice a recreated topic depends on the client and on timing.
    [`a member reads a recreated log from its start, ${assignor}`]: {
      needs,
      isForSidelog: true,
      expected: 'abcdef',
      run: (t) => recreate(t, { cooperative }),
    },
    [`a member continues after the server is killed, ${assignor}`]: {
      needs,
      isForSidelog: true,
      isLong: true,
      expected: 'ab',
      run: (t) => restartServer(t, { cooperative }),
    },
  };
}

export const GROUP_SCENARIOS = {
  ...scenariosOfAssignor('eager'),
  ...scenariosOfAssignor('cooperative'),

  'a new member resumes at the committed offset': {
    needs: 'basic',
    expected: [['a', 'b'], ['c']],
    async run(t) {
      await t.setup.createTopic();
      const received = [];
      for (const values of [['a', 'b'], ['c']]) {
        await t.setup.produce(values);
        const member = t.client.join();
        await member.receives(values.at(-1));
        received.push(member.values);
        await t.untilPosition(received.flat().length);
        await member.stop();
      }
      return received;
    },
  },

  'a subscription to several topics': {
    needs: 'basic',
    async run(t) {
      const topics = [t.topic, `${t.topic}-other`];
      for (const topic of topics) await t.setup.createTopic({ topic });
      const member = t.client.join({ topics });
      for (const topic of topics) {
        await t.setup.produce([topic], { topic });
        await member.receives(topic);
        await t.untilPosition(1, { topic });
      }
    },
  },

  'a subscription to a topic that is created later': {
    needs: 'missing-topics',
    expected: ['a', 'b'],
    async run(t) {
      const later = `${t.topic}-later`;
      await t.setup.createTopic();
      await t.setup.produce(['a']);
      const member = t.client.join({ topics: [t.topic, later] });
      await member.receives('a');
      await t.untilPosition(1);
      await t.setup.createTopic({ topic: later });
      await t.setup.produce(['b'], { topic: later });
      await member.receives('b');
      return member.values;
    },
  },

  'group.protocol=consumer': {
    needs: 'kip-848',
    expected: 'ok',
    run: (t) => outcomeOfMember(t, { protocol: 'consumer' }),
  },

  'the assignor uniform gives every member a topic, KIP-848': { needs: 'kip-848', run: shareUniformly },

  'two kafkajs members with different topics': {
    needs: 'own-topics',
    expected: [['a'], []],
    run: subscribeDifferently,
  },

  'failover after a close, KIP-848': {
    needs: 'kip-848',
    expected: [['a', 'b'], ['c']],
    run: (t) => failOver(t, { protocol: 'consumer' }, t.client, (first) => first.stop()),
  },

  'a member reads a recreated log from its start, KIP-848': {
    needs: 'kip-848',
    isForSidelog: true,
    expected: 'abcdef',
    run: (t) => recreate(t, { protocol: 'consumer' }),
  },

  'a member continues after the server is killed, KIP-848': {
    needs: 'kip-848',
    isForSidelog: true,
    isLong: true,
    expected: 'ab',
    run: (t) => restartServer(t, { protocol: 'consumer' }),
  },

  'a group that was rewound reads from the start, although its members would begin at the end': {
    needs: 'rewind',
    expected: ['a', 'b'],
    async run(t) {
      await t.setup.createTopic();
      await t.setup.produce(['a', 'b']);
      await t.client.call('rewind');
      const member = t.client.join({ fromBeginning: false });
      await member.receives('b');
      return member.values;
    },
  },

  'a group name with a space and colons': {
    needs: 'basic',
    expected: 'ok',
    run: (t) => outcomeOfMember(t, { group: `${t.group} shop::2` }),
  },
};

async function outcomeOfMember({ client, setup }, options) {
  await setup.createTopic();
  await setup.produce(['a']);
  return outcomeOf(client.join(options).receives('a'));
}
