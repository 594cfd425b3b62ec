// The job of the chart that replaces pods after an upgrade: it never stops a second pod while one is down.
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { suite } from 'uvu';
import * as assert from 'uvu/assert';

const test = suite('deploy/rollout');

const { conversionOf, nextStep } = await import(pathToFileURL(resolve('deploy/helm/files/rollout.mjs')).href);

const STATES = ['ready', 'unready', 'crashed', 'terminating'];
const MAINTENANCE = { 'sidelog/maintenance': 'true' };

/** Such as 'old ready' or 'new crashed'. */
function podOf(text: string, ordinal: number) {
  if (text === 'missing') return null;
  const [revision, state] = text.split(' ');
  const isReady = ['ready', 'terminating', 'maintenance'].includes(state);
  return {
    metadata: {
      name: `log-${ordinal}`,
      labels: { 'controller-revision-hash': revision, ...(state === 'maintenance' && MAINTENANCE) },
      ...(state === 'terminating' && { deletionTimestamp: '2030-01-01T00:00:00Z' }),
    },
    status: {
      conditions: [{ type: 'Ready', status: isReady ? 'True' : 'False' }],
      containerStatuses: [
        { name: 'sidelog', state: state === 'crashed' ? { waiting: {} } : { running: {} } },
      ],
    },
  };
}

function stepFor(pods: string[], status = {}, labels = {}): string {
  const set = {
    metadata: { name: 'log', generation: 2 },
    spec: { template: { metadata: { labels } } },
    status: { observedGeneration: 2, updateRevision: 'new', availableReplicas: pods.length, ...status },
  };
  const { done, evict, remove } = nextStep(set, pods.map(podOf));
  if (evict !== undefined) return `evict ${evict.metadata.name}`;
  if (remove !== undefined) return `remove ${remove.metadata.name}`;
  return done ? 'done' : 'wait';
}

test('in no state of three pods is a running server stopped while another is down and a third serves', () => {
  const kinds = [
    'missing',
    ...['old', 'new'].flatMap((revision) => STATES.map((state) => `${revision} ${state}`)),
  ];
  for (const pods of kinds.flatMap((a) => kinds.flatMap((b) => kinds.map((c) => [a, b, c])))) {
    const ordinal = /\d$/.exec(stepFor(pods))?.[0];
    if (ordinal === undefined) continue;
    const stopped = pods[Number(ordinal)]!;
    const readyOthers = pods.filter((pod, at) => at !== Number(ordinal) && pod.endsWith(' ready')).length;
    const isNothingServed = stopped === 'old unready' && readyOthers === 0;
    assert.match(stopped, /^old /, pods.join());
    assert.ok(readyOthers === 2 || stopped === 'old crashed' || isNothingServed, pods.join());
  }
});

test('pods are replaced from the last to the first, each when all have been ready for a while', () => {
  assert.is(stepFor(['old ready', 'old ready', 'old ready'], { observedGeneration: 1 }), 'wait');
  assert.is(stepFor(['old ready', 'old ready', 'old ready']), 'evict log-2');
  assert.is(stepFor(['old ready', 'old ready', 'new ready'], { availableReplicas: 2 }), 'wait');
  assert.is(stepFor(['old ready', 'old ready', 'new ready']), 'evict log-1');
  assert.is(stepFor(['new ready', 'new ready', 'new ready']), 'done');
});

test('an upgrade that mends broken pods reaches them, and one that breaks a pod goes no further', () => {
  assert.is(stepFor(['old unready', 'old ready', 'old ready']), 'remove log-0');
  assert.is(stepFor(['old crashed', 'old crashed', 'old ready']), 'remove log-1');
  assert.is(stepFor(['old unready', 'old unready', 'old unready']), 'remove log-2');
  assert.is(stepFor(['old ready', 'old ready', 'new crashed']), 'wait');
});

test('maintenance begins and ends for all pods, whichever of them are down', () => {
  const entering = (...pods: string[]): string => stepFor(pods, {}, MAINTENANCE);
  assert.is(entering('old ready', 'old ready', 'old terminating'), 'remove log-1');
  assert.is(entering('old unready', 'old unready', 'new maintenance'), 'remove log-1');
  assert.is(entering('old ready', 'missing', 'new crashed'), 'remove log-0');
  assert.is(entering('new maintenance', 'new maintenance', 'missing'), 'wait');
  assert.is(entering('new maintenance', 'new maintenance', 'new maintenance'), 'done');

  assert.is(stepFor(['old maintenance', 'old maintenance', 'new unready']), 'remove log-1');
  assert.is(stepFor(['old maintenance', 'old ready', 'old ready']), 'remove log-0');
  assert.is(stepFor(['new unready', 'new ready', 'new ready']), 'wait');
});

test('a rolling update is turned into OnDelete, and the job keeps no claim to the field', () => {
  const setOf = (type: string, ...managers: string[]) => ({
    spec: { updateStrategy: { type } },
    metadata: { managedFields: managers.map((manager) => ({ manager })), resourceVersion: '7' },
  });
  const { updateStrategy } = conversionOf(setOf('RollingUpdate', 'helm')).spec;
  assert.equal(updateStrategy, { type: 'OnDelete', rollingUpdate: null });
  const { managedFields } = conversionOf(setOf('OnDelete', 'helm', 'sidelog-rollout')).metadata;
  assert.equal(managedFields, [{ manager: 'helm' }]);
  assert.is(conversionOf(setOf('OnDelete', 'helm')), null);
});

test.run();
