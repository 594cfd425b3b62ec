// The chart's values for Kafka's clients, as helm renders them.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { blocksOf } from '../support/manual.ts';
import { hasProgram, skipUnless } from '../support/sidecar.ts';
import { helm, parseManifests } from './chart.ts';

const test = suite('deploy/kafka-values');

function kafkaFlags(values: object): string[] {
  const objects = parseManifests(helm(['template', 'sidelog', 'deploy/helm'], values));
  const [{ args }] = objects.find(({ kind }) => kind === 'StatefulSet').spec.template.spec.containers;
  return args.filter((arg: string) => arg.startsWith('--kafka'));
}

test("Kafka's protocol is off by default, and the documented values turn it on", () => {
  if (!skipUnless(hasProgram('helm'), 'there is no helm')) return;
  const blocks = blocksOf('deploy/helm/README.md', 'yaml').filter((text) => text.includes('kafka:'));
  assert.equal([{}, { kafka: null }, ...blocks.flatMap((text) => parseManifests(text))].map(kafkaFlags), [
    [],
    [],
    ['--kafka'],
    ['--kafka', '--kafka-advertise=$(POD).logs.example:8400'],
  ]);
});

test('values that cannot work are refused', () => {
  if (!skipUnless(hasProgram('helm'), 'there is no helm')) return;
  const pool = {
    bucket: { url: 's3://acme/pool', pool: true },
    forwards: { otel: { url: 'https://otlp.example' } },
  };
  assert.throws(() => kafkaFlags({ kafka: { advertise: 'a:1' } }), /set kafka.enabled/);
  assert.throws(() => kafkaFlags({ kafka: { enabled: true }, ...pool }), /a pool cannot/);
});

test.run();
