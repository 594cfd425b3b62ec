// Example of: Crons.set
import { connect } from 'sidelog';

const client = await connect();
await client.logs.ensure('reports', {});

const schedule = { expression: '0 3 * * *', zone: 'Europe/Berlin' };
const { result } = await client.cron.set('reports', 'nightly', { value: 'sales' }, schedule);
console.log(result);
await client.close();

// Output:
// created
