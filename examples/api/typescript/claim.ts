// Example of: Client.claim
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('images', {});
await client.ensureGroup('images', 'resize');
await client.produce('images', { value: 'logo.png' });

for (const { record, token } of await client.claim('images', 'resize', { maxWaitMs: 30_000 })) {
  console.log(`resized ${record.value}`);
  console.log(await client.settle('images', 'resize', { token, action: 'done' }));
}
await client.close();

// Output:
// resized logo.png
// ok
