// What `import { suite } from 'uvu'` gives in a test that the runner builds. uvu cannot skip a test that has
// begun and takes it for passed, so this tells the runner which of those called `skipUnless` in vain.
import { type Callback, suite as plainSuite, type Test } from 'uvu';
import { skipCount } from './skip.ts';

export function suite<T>(name?: string, state?: T): Test<T> {
  const plain = plainSuite<T>(name, state);
  const test = (title: string, handler: Callback<T>): void =>
    plain(title, async (context) => {
      const before = skipCount();
      await handler(context);
      if (skipCount() > before) console.log(`\n# counts as skipped: ${title}`);
    });
  return Object.assign(test, plain);
}
