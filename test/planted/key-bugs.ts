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
    find: 'w.u32(this.rows.size); } sharedBytes(): Buffer[] { return this.rows.slices();',
    replace: `w.u32(MUT('keys-not-in-snapshot') ? 0 : this.rows.size); }
      sharedBytes(): Buffer[] { return MUT('keys-not-in-snapshot') ? [] : this.rows.slices();`,
  },
  {
    file: 'src/serve/idempotency.ts',
    find: 'await (isStored ? modules.committed(deadlineMs)',
    replace:
      "if (isStored || !MUT('repeat-acked-before-commit')) await (isStored ? modules.committed(deadlineMs)",
  },
];
