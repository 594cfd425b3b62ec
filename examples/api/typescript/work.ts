// Example of: Client.work, JobError, GroupAdmin.describe
import { connect, JobError, type LogRecord } from 'sidelog';

const client = await connect();
await client.logs.ensure('mail', {});
await client.ensureGroup('mail', 'senders', { maxAttempts: 5 });
await client.produce('mail', [{ value: 'ada@example.com' }, { value: 'nobody' }]);

function send({ value }: LogRecord): void {
  if (!value?.includes('@')) throw new JobError('invalid address', { action: 'dead' });
  console.log(`sent to ${value}`);
}
await client.work('mail', 'senders', send, { parallel: 4, untilEmpty: true });

const { done, dead } = await client.groups.describe('mail', 'senders');
console.log(`${done} done, ${dead} dead`);
await client.close();

// Output:
// sent to ada@example.com
// 1 done, 1 dead
