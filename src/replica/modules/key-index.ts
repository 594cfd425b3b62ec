// The state module that says whether a log has a key index. Each replica derives the index itself from its
// segments (features/key-index/). A change and the snapshot section are both `u8 enabled`.
import type { Reader, Writer } from '../../wire/bytes.ts';
import { KEY_INDEX_VERSION } from '../../wire/keys.ts';
import type { ModuleState, StateModule } from './module.ts';

class KeyIndexSetting implements ModuleState<boolean> {
  /** Null if the log never had an index. False tells a replica to delete any index files that it still has. */
  isEnabled: boolean | null = null;

  get isEmpty(): boolean {
    return this.isEnabled === null;
  }

  apply(isEnabled: boolean): void {
    this.isEnabled = isEnabled;
  }

  write(w: Writer): void {
    KEY_INDEX.codec.write(w, this.isEnabled === true);
  }

  read(r: Reader): void {
    this.isEnabled = KEY_INDEX.codec.read(r);
  }
}

export const KEY_INDEX: StateModule<KeyIndexSetting, boolean> = {
  id: 9,
  activeVersion: KEY_INDEX_VERSION,
  codec: { write: (w, isEnabled) => w.u8(Number(isEnabled)), read: (r) => r.u8('enabled') !== 0 },
  create: (): KeyIndexSetting => new KeyIndexSetting(),
};

interface States {
  has(module: typeof KEY_INDEX): boolean;
  of(module: typeof KEY_INDEX): KeyIndexSetting;
}

/** Pass `state.modules` for the committed setting, or `overlay.modules` for the leader's view. */
export function hasKeyIndex(modules: States): boolean {
  return modules.has(KEY_INDEX) && modules.of(KEY_INDEX).isEnabled === true;
}
