// Example of: Queue.output, TaskJob.emit
import { Queue } from 'sidelog';

const queue = new Queue('exports');
const render = queue.task('render', async (pages: number, job) => {
  for (let page = 1; page <= pages; page++) await job.emit(`page ${page}`);
});

const { id } = await render.enqueue(2);
const worker = queue.work({ untilEmpty: true });
for await (const event of queue.output(id)) {
  if (event.type === 'value') console.log(event.value);
}
await worker;
await queue.close();

// Output:
// page 1
// page 2
