// Example of: Client.producer, Producer.append
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('rows', {});

const producer = client.producer('rows', { name: 'import' });
for (let row = 0; row < 1000; row++) {
  if (!producer.append({ value: `row ${row}` })) await producer.drained();
}
await producer.close();
console.log((await client.logs.describe('rows')).committedEnd);
await client.close();

// Output:
// 1000
