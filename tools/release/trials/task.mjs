// Runs one task with the installed package, and prints its result.
import { Queue } from 'sidelog';

const queue = new Queue('trial', { resultsMs: 60_000 });
const double = queue.task('double', async (/** @type {number} */ input) => input * 2);
const { id } = await double.enqueue(21);
const working = queue.work();
console.log(String(await double.result(id)));
await queue.close();
await working;
