// Example of: Client.schedule, Schedules.cancel
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('reminders', {});

const { firstId } = await client.schedule('reminders', { value: 'renew' }, { afterMs: 3_600_000 });
console.log(await client.schedules.cancel('reminders', firstId));
await client.close();

// Output:
// ok
