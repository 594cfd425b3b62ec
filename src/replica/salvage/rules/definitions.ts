// Announces the loss of features whose only entries may have been destroyed, so that no other rule knows of them.
import type { SalvageRule } from '../rule.ts';

export const DEFINITIONS_RULE: SalvageRule = {
  modules: [],
  start: (context) => ({
    finish(): void {
      if (!context.isInDoubt) return;
      context.announce(
        'definitions',
        'a group, cron or setting that only a lost entry created, changed or deleted is forgotten; apply yours again',
      );
    },
  }),
};
