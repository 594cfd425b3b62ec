// Example of: Client.subscribe, Positions.put
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('payments', {});
await client.produce('payments', { value: 'invoice 7' });

const offset = await client.positions.get('payments', 'billing');
const from = offset === null ? 'earliest' : { offset };
for await (const record of client.subscribe('payments', { from })) {
  console.log(String(record.value));
  // Store the position after the work, so that a crash skips no record.
  await client.positions.put('payments', 'billing', record.offset + 1);
  break; // Otherwise the loop waits for more records.
}
await client.close();

// Output:
// invoice 7
