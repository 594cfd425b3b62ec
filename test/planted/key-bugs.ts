// Planted bugs against what idempotency keys promise. The worlds of `--keys` must show every one.
import type { Patch } from './plant.ts';

export const keyBugs: readonly Patch[] = [
  {
    file: 'src/replica/idempotency.ts',
    find: 'replica.modules.view(KEYS); const found',
    replace:
      "MUT('uncommitted-key-not-seen') ? replica.state.modules.of(KEYS) : replica.modules.view(KEYS); const found",
  },
  {
    file: 'src/replica/modules/idempotency/keys.ts',
    find: 'this.rows.write(w);',
    replace: "(MUT('keys-not-in-snapshot') ? new KeyRows() : this.rows).write(w);",
  },
  {
    file: 'src/serve/idempotency.ts',
    find: 'await (isStored ? modules.committed(deadlineMs)',
    replace:
      "if (isStored || !MUT('repeat-acked-before-commit')) await (isStored ? modules.committed(deadlineMs)",
  },
];
