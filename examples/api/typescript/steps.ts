// Example of: TaskJob.step
import { Queue } from 'sidelog';

const queue = new Queue('checkouts', { delayMs: 10 });
const checkout = queue.task('checkout', async (order: number, job) => {
  await job.step('charge', () => console.log(`charged order ${order}`));
  if (job.attempt === 1) throw new Error('the mail server is down');
  console.log(`sent the receipt in attempt ${job.attempt}`);
});

await checkout.enqueue(7);
await queue.work({ untilEmpty: true });
await queue.close();

// Output:
// charged order 7
// sent the receipt in attempt 2
