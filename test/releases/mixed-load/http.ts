// The loads over HTTP. Their requests go to each node in turn, as behind a load balancer. See logs.ts for the form.
import * as assert from 'uvu/assert';
import { Sqs } from '../../http/sqs/support.ts';
import { readValues } from '../../support/clients.ts';
import { until } from '../../support/sidecar.ts';
import { numbers, WAIT_MS } from './loops.ts';

/** Returns a function that repeats a request after a connection error or a 5xx, and resolves with the JSON body. */
function balancer(addresses) {
  let turn = 0;
  return (send) =>
    until(async () => {
      const response = await send(addresses[turn++ % addresses.length]).catch(() => null);
      const body = await response?.json().catch(() => null);
      if (!body || response.status >= 500) return null;
      assert.ok(response.ok, `status ${response.status}: ${JSON.stringify(body)}`);
      return body;
    }, WAIT_MS);
}

export async function appends({ loops, clients, addresses }) {
  await clients.old.logs.create('posted');
  const request = balancer(addresses);
  const loop = loops.repeat('the HTTP writer', (i) => {
    const init = { method: 'POST', headers: { 'idempotency-key': `post-${i}` }, body: String(i) };
    return request((address) => fetch(`http://${address}/v1/logs/posted/records`, init));
  });
  return async (client) => assert.equal(await readValues(client, 'posted'), numbers(loop.count));
}

/** A message can be received again if a response was lost, but never after a later message of its group. */
export async function fifoQueue({ loops, addresses }) {
  const request = balancer(addresses);
  const call = (action, input) => request((address) => new Sqs(address).post(action, JSON.stringify(input)));
  const Attributes = { FifoQueue: 'true', VisibilityTimeout: '2' };
  const { QueueUrl } = await call('CreateQueue', { QueueName: 'mail.fifo', Attributes });
  const sent = loops.repeat('the SQS sender', async (i) => {
    const message = { MessageBody: String(i), MessageGroupId: 'g', MessageDeduplicationId: String(i) };
    await call('SendMessage', { QueueUrl, ...message });
  });

  const received = [];
  const receive = async () => {
    const { Messages = [] } = await call('ReceiveMessage', { QueueUrl, WaitTimeSeconds: 1 });
    for (const { Body, ReceiptHandle } of Messages) {
      if (Body !== received.at(-1)) received.push(Body);
      await call('DeleteMessage', { QueueUrl, ReceiptHandle });
    }
  };
  loops.repeat('the SQS receiver', receive);
  loops.watch('the received SQS messages', () => received.length);

  return async () => {
    await until(async () => received.length >= sent.count || (await receive()), WAIT_MS);
    assert.equal(received, numbers(sent.count));
  };
}
