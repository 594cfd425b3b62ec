// Example of: Client.produce
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('orders', {});

const order = { key: 'ada', value: JSON.stringify({ item: 'tea' }) };
const first = await client.produce('orders', order, { idempotencyKey: 'order-7' });
// A repeated call stores nothing, and returns the original offset.
const second = await client.produce('orders', order, { idempotencyKey: 'order-7' });
console.log(first.baseOffset, second.baseOffset);
await client.close();

// Output:
// 0 0
