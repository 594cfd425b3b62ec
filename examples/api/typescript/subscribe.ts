// Example of: Client.subscribe, Positions.put
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('payments', {});
await client.produce('payments', { value: 'invoice 7' });

let offset = await client.positions.get('payments', 'billing');
if (offset === null) {
  // Store the start before reading, so that a drop-read log keeps records for this reader.
  offset = (await client.logs.describe('payments')).logStart;
  await client.positions.put('payments', 'billing', offset, { expected: 0 });
}
for await (const record of client.subscribe('payments', { from: { offset } })) {
  console.log(String(record.value));
  // Store the position after the work, so that a crash skips no record.
  // With `expected`, a second reader of this name fails with POSITION_MISMATCH.
  await client.positions.put('payments', 'billing', record.offset + 1, { expected: offset });
  offset = record.offset + 1;
  break; // Otherwise the loop waits for more records.
}
await client.close();

// Output:
// invoice 7
