// The state module of forwards: one row for each forward of the log, with its position. The rules are in
// src/features/forwards/; a change carries their result.
//
//   change   u8 kind, then  1 PUT: row   2 ADVANCE: str name, u64 position   3 FORGET: str name
//                           4 RESTORED: id16 log_uid, u64 end   5 REDRIVE: str name, state
//   row      str name  id16 series  u64 revision, position, confirmed, sent, dead, lost, discarded, letters
//            str origin  list { str origin  u64 end }  u8 is_dying [ u64 next  str reason, status, answer ]
//   section  list of rows, by name; then, only if there is one, list { str name  state }
//
// A state (forward-redrive.ts) exists from active version 3 on.
import { unreachable } from '../../../wire/assert.ts';
import { readList, writeList } from '../../../wire/bytes.ts';
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { hexId, list, orNull, str, struct, u64, variants } from '../../../wire/layout.ts';
import type { Field, Values } from '../../../wire/layout.ts';
import { NONE } from '../../../wire/limits.ts';
import { StateError } from '../../control.ts';
import { NO_REDRIVE, redriveCodec } from './forward-redrive.ts';
import type { RedriveState, Rejection } from './forward-redrive.ts';
import type { ModuleState, StateModule } from '../module.ts';

/** Client position names cannot contain a colon, so this prefix never collides with them. */
export const FORWARD_POSITION_PREFIX = 'forward:';

/** After this many consecutive restores, the oldest origin is no longer queried. */
export const FORMER_ORIGINS_MAX = 16;

/** The origin that a forward had before the log was restored, recovered or undeleted. */
export interface FormerOrigin {
  readonly origin: string;
  /** The log's end offset when the origin changed. The records below it keep this origin. */
  readonly end: number;
}

/**
 * The forward has given up on the records from its position to `next`, and the position waits for their dead
 * letters. With the reason `lost`, the records are gone and one stub represents them all. Otherwise each
 * record gets a dead letter, and a range of more than one record is possible from active version 3 on.
 */
export interface DyingRange extends Rejection {
  readonly next: number;
}

export const ForwardChangeKind = { PUT: 1, ADVANCE: 2, FORGET: 3, RESTORED: 4, REDRIVE: 5 } as const;

export function originOf(logUid: string, forward: string): string {
  return `${logUid}/${forward}`;
}

/**
 * A series with this prefix belongs to a forward that may have lost the series or the numbers of its earlier dead letters
 * to damage. It recognizes them by its name.
 */
const SALVAGED_SERIES_PREFIX = '0'.repeat(16);

/** `id` is a unique id in hex. */
export function salvagedSeries(id: string): string {
  return SALVAGED_SERIES_PREFIX + id.slice(SALVAGED_SERIES_PREFIX.length);
}

export function isSalvagedSeries(series: string): boolean {
  return series.startsWith(SALVAGED_SERIES_PREFIX);
}

export function newForwardRow(logUid: string, name: string, series: string, position: number): ForwardRow {
  return {
    name,
    series,
    revision: 0,
    position,
    confirmed: position,
    sent: 0,
    dead: 0,
    lost: 0,
    discarded: 0,
    letters: 0,
    origin: originOf(logUid, name),
    formerOrigins: [],
    dying: null,
  };
}

const rowCodec = struct({
  name: str,
  /**
   * An id in hex that distinguishes its dead letters from those of a forgotten forward with the same name.
   */
  series: hexId,
  /** Incremented by each change. */
  revision: u64,
  /** The next offset to send. */
  position: u64,
  /** The end of the last delivery. The forward gave up on all records from here to the position. */
  confirmed: u64,
  sent: u64,
  dead: u64,
  lost: u64,
  discarded: u64,
  /** The number of the next dead letter. */
  letters: u64,
  /** The forward's name at an upstream sidelog. It begins with the log_uid. */
  origin: str,
  /** Newest first. */
  formerOrigins: list(struct({ origin: str, end: u64 })) as Field<readonly FormerOrigin[]>,
  dying: orNull(struct({ next: u64, reason: str, status: str, answer: str })),
});
export type ForwardRow = Readonly<Values<typeof rowCodec>>;

const redrive = struct({ name: str, state: redriveCodec });

const changeCodec = variants('kind', {
  [ForwardChangeKind.PUT]: struct({ row: rowCodec }),
  [ForwardChangeKind.ADVANCE]: struct({ name: str, position: u64 }),
  [ForwardChangeKind.FORGET]: struct({ name: str }),
  [ForwardChangeKind.RESTORED]: struct({ logUid: hexId, end: u64 }),
  [ForwardChangeKind.REDRIVE]: redrive,
});
export type ForwardChange = Values<typeof changeCodec>;

/** The forwards of one log. Rows are immutable: a change replaces the row. */
class ForwardTable implements ModuleState<ForwardChange> {
  readonly #rows = new Map<string, ForwardRow>();
  readonly #redrives = new Map<string, RedriveState>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  get lowestOffset(): number {
    return this.isEmpty ? NONE : Math.min(...Array.from(this.#rows.values(), ({ position }) => position));
  }

  get(name: string): ForwardRow | undefined {
    return this.#rows.get(name);
  }

  redriveOf(name: string): RedriveState {
    return this.#redrives.get(name) ?? NO_REDRIVE;
  }

  /** Returns the rows sorted by name. */
  list(): ForwardRow[] {
    return [...this.#rows.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  apply(change: ForwardChange): void {
    switch (change.kind) {
      case ForwardChangeKind.PUT:
        this.#rows.set(change.row.name, change.row);
        break;
      case ForwardChangeKind.ADVANCE:
        this.#advance(change.name, change.position);
        break;
      case ForwardChangeKind.FORGET:
        this.#rows.delete(change.name);
        this.#redrives.delete(change.name);
        break;
      case ForwardChangeKind.REDRIVE:
        if (!this.#rows.has(change.name))
          throw new StateError('BAD_ENTRY', `there is no forward ${change.name}`);
        this.#redrives.set(change.name, change.state);
        break;
      case ForwardChangeKind.RESTORED:
        for (const row of this.list()) this.#restore(row, change.logUid, change.end);
        break;
      default:
        unreachable(change);
    }
  }

  #advance(name: string, position: number): void {
    const row = this.#rows.get(name);
    if (row === undefined || row.dying !== null || position < row.position) {
      throw new StateError('BAD_ENTRY', `the forward ${name} cannot advance to ${position}`);
    }
    const sent = row.sent + position - row.position;
    this.#rows.set(name, { ...row, revision: row.revision + 1, position, confirmed: position, sent });
  }

  #restore(row: ForwardRow, logUid: string, end: number): void {
    if (row.origin.startsWith(logUid)) return;
    const formerOrigins = [{ origin: row.origin, end }, ...row.formerOrigins].slice(0, FORMER_ORIGINS_MAX);
    const origin = originOf(logUid, row.name);
    this.#rows.set(row.name, { ...row, revision: row.revision + 1, origin, formerOrigins });
  }

  write(w: Writer): void {
    writeList(w, this.list(), rowCodec.write);
    const names = [...this.#redrives.keys()].sort();
    const states = names.map((name) => ({ name, state: this.redriveOf(name) }));
    if (states.length > 0) writeList(w, states, redrive.write);
  }

  read(r: Reader): void {
    for (const row of readList(r, 'forwards', rowCodec.read)) this.#rows.set(row.name, row);
    if (r.remaining === 0) return;
    for (const { name, state } of readList(r, 'redrives', redrive.read)) this.#redrives.set(name, state);
  }
}

export const FORWARDS: StateModule<ForwardTable, ForwardChange> = {
  id: 3,
  activeVersion: 2,
  codec: changeCodec,
  create: (): ForwardTable => new ForwardTable(),
  onLead(table, log): ForwardChange | null {
    const logUid = log.logUid.toString('hex');
    if (table.list().every(({ origin }) => origin.startsWith(logUid))) return null;
    return { kind: ForwardChangeKind.RESTORED, logUid, end: log.nextOffset };
  },
};
