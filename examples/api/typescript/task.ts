// Example of: Queue.task, Task.enqueue
import { Queue } from 'sidelog';

const queue = new Queue('greetings', { resultsMs: 3_600_000 });
const greet = queue.task('greet', (name: string) => `Hello, ${name}`);

const { id } = await greet.enqueue('world', { key: 'acme' });
await queue.work({ untilEmpty: true }); // A worker usually has its own process.
console.log(await greet.result(id));
await queue.close();

// Output:
// Hello, world
