// Example of: Client.fetch
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('pages', {});
await client.produce('pages', [{ value: 'home' }, { value: 'cart' }]);

const page = await client.fetch('pages', { from: { offset: 1 } });
for (const record of page.records) console.log(record.offset, String(record.value));
console.log('continue at', page.nextOffset);
await client.close();

// Output:
// 1 cart
// continue at 2
