// Example of: Client.followKey
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('parcels', { keyIndex: true });
for (const value of ['shipped', 'delivered']) await client.produce('parcels', { key: 'p7', value });

for await (const { value } of client.followKey('parcels', 'p7')) {
  console.log(String(value));
  if (String(value) === 'delivered') break;
}
await client.close();

// Output:
// shipped
// delivered
