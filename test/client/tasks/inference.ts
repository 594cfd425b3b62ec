// types.test.ts compiles this file. Nothing runs it.
import { Queue, type TaskSchema } from '../../../src/client/client.ts';

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<A>(value: A): { is<B>(same: Same<A, B>): void };

interface Tree {
  name: string;
  children?: Tree[];
}

const queue = new Queue('q');

const invoice = queue.task('invoice', async (input: { order: number }, job) => {
  typeOf(await job.step('dates', async () => [new Date()])).is<string[]>(true);
  typeOf(await job.step('unknown', (): unknown => 1)).is<unknown>(true);
  typeOf(await job.step('big', () => ({ id: 1n }))).is<{ id: bigint }>(true);
  (await job.step('any', () => JSON.parse('{}'))).anything;
  return { order: input.order, at: new Date() };
});
typeOf(await invoice.result('id')).is<{ order: number; at: string }>(true);
// @ts-expect-error The order must be a number.
await invoice.enqueue({ order: '7' });
// @ts-expect-error The input is required.
await invoice.enqueue();
// @ts-expect-error A cron also needs the input.
invoice.cron({ everyMs: 1_000 });

const cleanup = queue.task('cleanup', (_, job) => job.attempt).cron({ expression: '@daily' });
await cleanup.enqueue();
await cleanup.enqueue(undefined, { afterMs: 1 });

declare const tree: Tree;
const copy = queue.task('copy', (input: Tree) => input);
await copy.enqueue(tree);
(await copy.result('id')) satisfies Tree;

// @ts-expect-error The handler would receive a string.
await queue.task('date', (input: { at: Date }) => input.at.getTime()).enqueue({ at: new Date() });

declare const schema: TaskSchema<{ at: string }, { at: Date }>;
const parsed = queue.task('parsed', { schema }, (input) => input.at.getTime());
await parsed.enqueue({ at: '2030-01-01' });
typeOf(await parsed.result('id')).is<number>(true);
// @ts-expect-error The caller passes the schema's input type.
await parsed.enqueue({ at: 7 });
