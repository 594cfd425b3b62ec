// The state module of `sidelog log unfence`. It stores the token that an administrator has lifted. The log still keeps
// its highest token, so a writer with an outdated token can neither append nor fence again.
import { struct, u64 } from '../../wire/layout.ts';
import { currentOf, type ModuleViews, wholeModule } from './whole-state.ts';

export const LIFTED_FENCE = wholeModule(30, 8, struct({ token: u64 }));

/** Returns the token that an append must have, or 0 for none. */
export function activeFence(highestToken: number, log: { readonly modules: ModuleViews }): number {
  return highestToken === 0 || currentOf(log.modules, LIFTED_FENCE)?.token === highestToken
    ? 0
    : highestToken;
}
