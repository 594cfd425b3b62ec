// Example of: connect
import { connect } from 'sidelog';

// Without an argument, the address is SIDELOG_TO, or else 127.0.0.1:8400.
const client = await connect();
console.log(client.isConnected);
await client.close();

// Output:
// true
