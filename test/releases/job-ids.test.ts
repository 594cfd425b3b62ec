// Jobs keep the ids that a release gave them, and its queues keep their logs, through an upgrade and a rollback.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { App, cleanUp } from '../features/push/app.ts';
import { inGroup, Queue, Sqs } from '../http/sqs/support.ts';
import { freeAddress, serve, temporaryFolder, until } from '../support/sidecar.ts';
import { current, testEachRelease } from './release.ts';

const test = suite('releases: job ids');

test.after.each(cleanUp);

testEachRelease(
  test,
  'a pushed job and a FIFO message keep their ids, and DeleteQueue deletes only the logs of queues',
  async (release) => {
    const app = await App.start((_, response) => response.writeHead(429, { 'retry-after': '1' }).end());
    const listen = await freeAddress();
    const options = { dataDir: temporaryFolder(), listen, args: ['--push', `jobs/mail=${app.url}`] };
    const sqs = new Sqs(listen);
    const exists = async (log: string): Promise<boolean> =>
      (await fetch(`http://${listen}/v1/logs/${log}`)).ok;
    let server = await serve({ ...options, program: release.program });
    const replaceServer = async (program?: string): Promise<void> => {
      await server.end('SIGINT');
      server = await serve({ ...options, program });
    };
    const nextPush = (): Promise<unknown> => app.waitFor(app.received.length + 1);
    const fifo = await sqs.create({ FifoQueue: 'true' });
    const { MessageId } = await fifo.send('a', inGroup('g', 'a'));
    const job = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"value":1}' };
    await until(async () => (await fetch(`http://${listen}/v1/logs/jobs/records`, job)).ok);
    await app.waitFor(1);

    await replaceServer();
    const marked = await sqs.create();
    await sqs.call('CreateQueue', { QueueName: 'jobs' });
    await nextPush();
    await replaceServer(release.program);
    await marked.send('after the rollback');
    await replaceServer();
    await current.command(['upgrade', 'finalize', '--yes', '--to', listen]);
    await nextPush();
    await nextPush();

    assert.is(new Set(app.received.map(({ headers }) => headers['webhook-id'])).size, 1);
    assert.is((await fifo.send('a', inGroup('g', 'a'))).MessageId, MessageId);
    const later = await fifo.send('b', inGroup('h', 'b'));
    const ids = (await fifo.gets(['a', 'b'])).map((message) => message.MessageId);
    assert.equal(ids, [MessageId, later.MessageId]);
    for (const queue of [fifo, marked, new Queue(sqs, 'jobs')]) await queue.call('DeleteQueue');
    assert.equal(await Promise.all([fifo.name, marked.name, 'jobs'].map(exists)), [false, false, true]);
  },
  (release) => release.version === '0.10.0',
);

test.run();
