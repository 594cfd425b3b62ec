// Example of: Queue.test
import { Queue } from 'sidelog';

const queue = new Queue('math', { resultsMs: 3_600_000 });
const double = queue.task('double', (value: number) => value * 2);

const testQueue = queue.test();
const { id } = await double.enqueue(21, { afterMs: 600_000 });
await testQueue.run(); // The test mode ignores delays.
console.log(await double.result(id));
testQueue.restore();

// Output:
// 42
