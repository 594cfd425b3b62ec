// Faults of idempotency keys.
import type { Fault } from '../../server-mutants.ts';

export const idempotencyMutants: readonly Fault[] = [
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
  {
    faults: {
      'keys-trimmed': 'a trim removes idempotency keys',
      'keys-in-memory': 'a restart or a new leader forgets the idempotency keys',
      'few-idempotency-keys': 'a log remembers only 10,000 idempotency keys',
      'window-only-for-new-keys': 'a shorter window does not apply to existing keys',
      'repeat-restarts-window': 'a repeat restarts the window',
    },
    file: 'src/replica/idempotency.ts',
    find: 'return found === null ||',
    replace: `if (MUT('keys-trimmed') && found?.first < replica.logStart) return null;
      if (MUT('keys-in-memory') && found?.time < (replica.firstLookupAt ??= Date.now())) return null;
      if (MUT('few-idempotency-keys') && found?.first < replica.committedEnd - 10000) return null;
      if (MUT('window-only-for-new-keys') && found?.first < replica.windowSetAtOffset) return found;
      if (MUT('repeat-restarts-window') && found !== null) {
        const idleMs = Date.now() - (replica.repeatedAt ?? found.time);
        replica.repeatedAt = Date.now();
        if (idleMs < table.windowMs) return found;
      }
      return found === null ||`,
  },
  {
    faults: { 'longer-window-revives-keys': 'a longer window revives expired keys' },
    file: 'src/replica/idempotency.ts',
    find: 'replica.modules.stage(KEYS, { dropped, windowMs, row',
    replace: `replica.windowSetAtOffset = replica.committedEnd;
      replica.modules.stage(KEYS, { dropped: MUT('longer-window-revives-keys') ? 0 : dropped, windowMs, row`,
  },
  {
    faults: {
      'fingerprint-covers-producer': 'the fingerprint includes the producer fields',
      'fingerprint-skips-client-time': "the fingerprint omits the first record's client_time",
    },
    file: 'src/serve/idempotency.ts',
    find: 'wire.fingerprintOf(batch)',
    replace: `MUT('fingerprint-covers-producer') ? wire.digestOf(batch.subarray(44))
      : MUT('fingerprint-skips-client-time') ? wire.digestOf(batch.subarray(85)) : wire.fingerprintOf(batch)`,
  },
  {
    faults: {
      'idempotency-space-first': 'free space is checked before the key',
      'idempotency-refusal-before-commit': 'an uncommitted key causes a refusal',
    },
    file: 'src/serve/idempotency.ts',
    find: 'if (fresh === null) {',
    replace: `if (MUT('idempotency-space-first')) requireRoom(replica, 1);
      if (fresh === null) {
        if (MUT('idempotency-refusal-before-commit')) throw wire.keyReused();`,
  },
  {
    faults: { 'idempotency-ack-before-commit': 'APPEND_ONCE is acknowledged before its commit' },
    file: 'src/serve/idempotency.ts',
    find: 'receipts, lastTerm };',
    replace: "receipts, lastTerm }; if (MUT('idempotency-ack-before-commit')) return answer;",
  },
];
