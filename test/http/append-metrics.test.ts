// Every interface counts an append in the same three metrics.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { run, serve } from '../support/in-process.ts';
import { endAll, until } from '../support/sidecar.ts';
import { send } from './support.ts';

const test = suite('http/append-metrics');
test.after(endAll);

const VALUE = 'x'.repeat(1000);

test('records, bytes and latency count each append once, whichever interface it came from', async () => {
  const { address } = await serve();
  const post = (path, body, headers = {}) => send(`http://${address}${path}`, 'POST', body, headers);
  const sqs = (action, input) => post('/', input, { 'X-Amz-Target': `AmazonSQS.${action}` });
  const read = async () => {
    const { text } = await send(`http://${address}/metrics`);
    const names = ['records_total', 'seconds_count', 'bytes_total'];
    return names.map((name) => Number(new RegExp(`^sidelog_produce_${name} (\\S+)`, 'm').exec(text)[1]));
  };
  await sqs('CreateQueue', { QueueName: 'queue' });
  const appends = {
    binary: () => run(['produce', 'default', VALUE, '--to', address]),
    json: () => post('/v1/logs/default/records', { value: VALUE }),
    keyed: () => post('/v1/logs/default/records', { value: VALUE }, { 'Idempotency-Key': 'k' }),
    scheduled: () => run(['produce', 'default', VALUE, '--after', '100ms', '--to', address]),
    sqs: () => sqs('SendMessage', { QueueUrl: 'queue', MessageBody: VALUE }),
  };

  for (const [name, append] of Object.entries(appends)) {
    const before = await read();
    await append();
    const added = async () => (await read()).map((value, at) => value - before[at]);
    await until(async () => (await added())[1] > 0);
    const [records, timed, bytes] = await added();
    assert.equal([name, records, timed, Math.floor(bytes / VALUE.length)], [name, 1, 1, 1]);
  }
});

test.run();
