// The state module that says whether a log has a key index. Each replica derives the index itself from its
// segments (features/key-index/). A change and the snapshot section are both `u8 enabled`.
import { bool } from '../../wire/layout.ts';
import { currentOf, type ModuleViews, wholeModule } from './whole-state.ts';

/** A log that never had an index has no state. False tells a replica to delete any index files that it still has. */
export const KEY_INDEX = wholeModule<boolean>(9, 4, {
  write: bool.write,
  read: (r) => bool.read(r, 'enabled', {}),
});

/** Pass `state.modules` for the committed setting, or `overlay.modules` for the leader's view. */
export function hasKeyIndex(modules: ModuleViews): boolean {
  return currentOf(modules, KEY_INDEX) === true;
}
