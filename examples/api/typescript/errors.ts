// Example of: SidelogError
import { connect, SidelogError } from 'sidelog';

const client = await connect();
try {
  await client.produce('missing', { value: 'hello' });
} catch (error) {
  if (!(error instanceof SidelogError)) throw error;
  console.log(error.code, error.retriable, error.outcomeUnknown);
}
await client.close();

// Output:
// LOG_NOT_FOUND false false
