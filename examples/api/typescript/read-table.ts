// Example of: Client.readTable
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('prices', { compact: true, retainMs: 7 * 86_400_000 });
await client.produce('prices', [
  { key: 'tea', value: '3' },
  { key: 'cake', value: '5' },
  { key: 'cake', value: null },
]);

const prices = new Map<string, string>();
for await (const event of client.readTable('prices')) {
  if (event.type === 'caughtUp') break;
  if (event.type === 'reset') prices.clear();
  else if (event.record.value === null) prices.delete(String(event.record.key));
  else prices.set(String(event.record.key), String(event.record.value));
}
console.log(JSON.stringify([...prices]));
await client.close();

// Output:
// [["tea","3"]]
