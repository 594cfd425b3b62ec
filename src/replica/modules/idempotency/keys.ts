// The state module of idempotency keys (wire/idempotency.ts). It sees no clock and knows no limit: the leader
// says in each change how many of the oldest keys go (replica/idempotency.ts). A change:
//
//   u32 dropped  u32 window_ms (0 = as before)  bytes row (key-rows.ts, or none)
//
// The section is `u32 window_ms`, `u32 n` and the rows, oldest first.
import type { Codec, Reader, Writer } from '../../../wire/bytes.ts';
import { FieldError } from '../../../wire/errors.ts';
import { KEY_WINDOW_MS_DEFAULT } from '../../../wire/idempotency.ts';
import { StateError } from '../../control.ts';
import { KeyRows } from './key-rows.ts';
import { ROW_SIZE } from './row-store.ts';
import type { ModuleState, StateModule } from '../module.ts';

export interface KeyChange {
  readonly dropped: number;
  readonly windowMs: number;
  readonly row: Buffer;
}

const keyChange: Codec<KeyChange> = {
  write(w: Writer, { dropped, windowMs, row }: KeyChange): void {
    w.u32(dropped);
    w.u32(windowMs);
    w.bytes(row);
  },
  read(r: Reader): KeyChange {
    const change = {
      dropped: r.u32('dropped'),
      windowMs: r.u32('window_ms'),
      row: Buffer.from(r.bytes('row')),
    };
    if (change.row.length !== 0 && change.row.length !== ROW_SIZE) throw new FieldError('row');
    return change;
  },
};

export class KeyTable implements ModuleState<KeyChange> {
  windowMs = KEY_WINDOW_MS_DEFAULT;
  readonly rows: KeyRows;

  constructor(rows = new KeyRows()) {
    this.rows = rows;
  }

  get isEmpty(): boolean {
    return this.rows.size === 0 && this.windowMs === KEY_WINDOW_MS_DEFAULT;
  }

  apply({ dropped, windowMs, row }: KeyChange): void {
    if (dropped > this.rows.size) throw new StateError('BAD_ENTRY', 'it drops more keys than the log has');
    this.rows.dropOldest(dropped);
    if (windowMs !== 0) this.windowMs = windowMs;
    if (row.length > 0) this.rows.add(row);
  }

  write(w: Writer): void {
    w.u32(this.windowMs);
    w.u32(this.rows.size);
  }

  sharedBytes(): Buffer[] {
    return this.rows.slices();
  }

  read(r: Reader): void {
    this.windowMs = r.u32('window_ms');
    this.rows.read(r);
  }
}

export const KEYS: StateModule<KeyTable, KeyChange> = {
  id: 4,
  activeVersion: 3,
  codec: keyChange,
  create: (): KeyTable => new KeyTable(),
  fork(committed: KeyTable): KeyTable {
    const view = new KeyTable(committed.rows.fork());
    view.windowMs = committed.windowMs;
    return view;
  },
};
