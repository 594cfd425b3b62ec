// The state module of crons. Each change starts with its type:
//
//   1 SET      definition  bytes record  progress
//   2 ADVANCE  str name  progress
//   3 DELETE   str name
//   4 OVERLAP  str name  list of u64 offset     (active version 5)
//
//   definition  str name  str expression  u64 every_ms  str zone  str skip_while
//   progress    u64 next_due  u64 last_due  u64 last_offset  u64 runs  u64 missed  u64 skipped  u64 planned_at
//
// The snapshot section is a list of SET changes without the type, in order of creation. If any cron has
// overlapping runs, a list of OVERLAP changes without the type follows.
import { type Reader, readList, type Writer, writeList } from '../../../wire/bytes.ts';
import { cronDefinitionFields, cronProgressFields } from '../../../wire/schedules/cron.ts';
import { keptBytes, listOf, name, str, struct, u64, type Values, variants } from '../../../wire/layout.ts';
import { StateError } from '../../control.ts';
import type { ModuleState, StateModule } from '../module.ts';

const progressFields = {
  ...cronProgressFields,
  /** The time from which `nextDue` was computed. Every earlier due time has been counted. */
  plannedAt: u64,
};
const progressCodec = struct({ name, ...progressFields });
export const cronRowCodec = struct({ ...cronDefinitionFields, record: keptBytes, ...progressFields });
const overlapCodec = struct({ name, offsets: listOf(u64) });

export type CronProgress = Values<typeof progressCodec>;
export type CronRow = Readonly<Values<typeof cronRowCodec>>;

export const CronChangeType = { SET: 1, ADVANCE: 2, DELETE: 3, OVERLAP: 4 } as const;

const cronChange = variants('type', {
  [CronChangeType.SET]: struct({ row: cronRowCodec }),
  [CronChangeType.ADVANCE]: struct({ progress: progressCodec }),
  [CronChangeType.DELETE]: struct({ name: str }),
  [CronChangeType.OVERLAP]: overlapCodec,
});
export type CronChange = Values<typeof cronChange>;

export class CronTable implements ModuleState<CronChange> {
  readonly #rows = new Map<string, CronRow>();
  readonly #overlaps = new Map<string, number[]>();

  get isEmpty(): boolean {
    return this.#rows.size === 0;
  }

  get size(): number {
    return this.#rows.size;
  }

  get(name: string): CronRow | undefined {
    return this.#rows.get(name);
  }

  rows(): IterableIterator<CronRow> {
    return this.#rows.values();
  }

  /** Returns the offsets of the earlier runs that were unfinished when the cron's last run was appended. */
  overlapsOf(name: string): readonly number[] {
    return this.#overlaps.get(name) ?? [];
  }

  apply(change: CronChange): void {
    if (change.type === CronChangeType.SET) {
      this.#rows.set(change.row.name, change.row);
    } else if (change.type === CronChangeType.ADVANCE) {
      const { progress } = change;
      const row = this.#existing(progress.name);
      if (progress.lastOffset !== row.lastOffset) this.#overlaps.delete(row.name);
      this.#rows.set(row.name, { ...row, ...progress });
    } else if (change.type === CronChangeType.OVERLAP) {
      this.#overlaps.set(this.#existing(change.name).name, change.offsets);
    } else {
      this.#overlaps.delete(change.name);
      this.#rows.delete(this.#existing(change.name).name);
    }
  }

  write(w: Writer): void {
    writeList(w, [...this.#rows.values()], cronRowCodec.write);
    const overlaps = Array.from(this.#overlaps, ([name, offsets]) => ({ name, offsets }));
    if (overlaps.length > 0) writeList(w, overlaps, overlapCodec.write);
  }

  read(r: Reader): void {
    for (const row of readList(r, 'crons', cronRowCodec.read)) this.#rows.set(row.name, row);
    if (r.remaining === 0) return;
    for (const { name, offsets } of readList(r, 'overlaps', overlapCodec.read))
      this.#overlaps.set(name, offsets);
  }

  #existing(name: string): CronRow {
    const row = this.#rows.get(name);
    if (row === undefined) throw new StateError('BAD_ENTRY', `there is no cron ${name}`);
    return row;
  }
}

export const CRONS: StateModule<CronTable, CronChange> = {
  id: 7,
  activeVersion: 4,
  codec: cronChange,
  create: (): CronTable => new CronTable(),
};
