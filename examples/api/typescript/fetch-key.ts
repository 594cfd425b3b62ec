// Example of: Client.fetchKey
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('accounts', { keyIndex: true });
await client.produce('accounts', { key: 'ada', value: 'opened' });

const { records, nextOffset } = await client.fetchKey('accounts', 'ada');
console.log(String(records[0].value));

// This append fails with KEY_CHANGED if the key was written after the read.
const unchangedSince = { ada: nextOffset };
await client.produce('accounts', { key: 'ada', value: 'closed' }, { unchangedSince });
await client.close();

// Output:
// opened
