// Faults of idempotency keys.
import type { Fault } from './server-mutants.ts';

export const keyMutants: readonly Fault[] = [
  {
    faults: {
      'keys-ignored': 'no idempotency key is ever found',
      'keys-vs-committed': 'a key is sought only among those that are committed',
    },
    file: 'src/replica/idempotency.ts',
    find: 'const found = table.rows.find(digest);',
    replace: `const sought = MUT('keys-vs-committed') ? replica.state.modules.of(KEYS) : table;
  const found = MUT('keys-ignored') ? null : sought.rows.find(digest);`,
  },
  {
    faults: { 'keys-for-ever': 'a key never leaves its window' },
    file: 'src/replica/idempotency.ts',
    find: 'return clock.ageMs(storedAt);',
    replace: "return MUT('keys-for-ever') ? 0 : clock.ageMs(storedAt);",
  },
];
