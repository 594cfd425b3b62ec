// Writes and reads one group's part of each section of a snapshot. groups.ts decides which sections a snapshot has,
// and group-fields.ts has the codecs of their fields.
import type { Reader, Writer } from '../../../wire/bytes.ts';
import { NONE } from '../../../wire/limits.ts';
import { StateError } from '../../control.ts';
import { groupSettings, retryProgress } from './group-changes.ts';
import {
  Ending,
  fairnessCodec,
  laterCodec,
  laterRowCodec,
  newRow,
  type Row,
  rowCodec,
  totalsCodec,
  v4Codec,
  v5RowCodec,
} from './group-fields.ts';
import { GroupRows, NO_KEY, plainConfig, usesFairness } from './group-rows.ts';
import { OutcomeLedger } from './outcomes.ts';
import { ResultVoids } from './result-voids.ts';

export function writeGroup(w: Writer, group: GroupRows): void {
  w.u32(group.id);
  w.str(group.name);
  w.str(group.series);
  groupSettings.write(w, group.settings);
  w.u64(group.next);
  w.u64(group.letters.written);
  totalsCodec.write(w, group.totals);
  retryProgress.write(w, group.letters.progress);
  w.u32(group.size);
  for (const row of group.rows()) rowCodec.write(w, row);
  w.u32(group.deaths.length);
  for (const offset of group.deaths) w.u64(offset);
}

export function readGroup(r: Reader): GroupRows {
  const id = r.u32('id');
  const name = r.str('name');
  const series = r.str('series');
  const group = new GroupRows(id, name, series, plainConfig(groupSettings.read(r)), r.u64('next'));
  group.letters.written = r.u64('letters_written');
  Object.assign(group.totals, totalsCodec.read(r));
  group.letters.progress = retryProgress.read(r);
  readRows(r, group);
  for (let left = r.u32('deaths'); left > 0; left--) group.deaths.push(r.u64('offset'));
  return group;
}

function readRows(r: Reader, group: GroupRows): void {
  let lastOffset = -1;
  for (let left = r.u32('rows'); left > 0; left--) {
    // Assign onto a new row, so that all rows have the same object shape.
    const row = Object.assign(newRow(0, NO_KEY, NONE), rowCodec.read(r));
    if (row.letterOffset === NONE) {
      if (row.offset <= lastOffset || row.offset >= group.next) {
        throw new StateError('BAD_SNAPSHOT', `the rows of group ${group.name} are out of order`);
      }
      lastOffset = row.offset;
    }
    group.restoreRow(row);
  }
}

/** Writes the group's part of the section for active version 3. */
export function writeV3(w: Writer, group: GroupRows, withRows: boolean): void {
  const { config, firstConfig, totals } = group;
  const rows = withRows ? rowsWithLaterFields(group) : [];
  laterCodec.write(w, { config, firstConfig, ...totals, canceledAhead: [...group.canceledAhead], rows });
  group.letters.writeV3(w);
}

export function readV3(r: Reader, group: GroupRows): void {
  const { config, firstConfig, canceledAhead, rows, ...totals } = laterCodec.read(r);
  group.config = config;
  group.firstConfig = firstConfig;
  Object.assign(group.totals, totals);
  for (const offset of canceledAhead) group.canceledAhead.add(offset);
  for (const later of rows) group.restoreFields(later);
  group.letters.readV3(r);
}

/** Writes the group's part of the section for active version 4. Its rows may not fit the list of `writeV3`. */
export function writeV4(w: Writer, group: GroupRows): void {
  v4Codec.write(w, group);
  group.outcomes!.write(w);
  const rows = rowsWithLaterFields(group);
  w.u32(rows.length);
  for (const row of rows) laterRowCodec.write(w, row);
}

export function readV4(r: Reader, group: GroupRows): void {
  Object.assign(group, v4Codec.read(r));
  group.outcomes = OutcomeLedger.read(r);
  for (let left = r.u32('rows'); left > 0; left--) group.restoreFields(laterRowCodec.read(r));
}

function rowsWithLaterFields(group: GroupRows): Row[] {
  return [...group.rows()].filter(({ dueAt, ending }) => dueAt !== 0 || ending !== Ending.NONE);
}

/** Writes the group's part of the section for active version 5. */
export function writeV5(w: Writer, group: GroupRows): void {
  group.voids!.write(w);
  const rows = [...group.rows()].filter(({ wasInterrupted }) => wasInterrupted);
  w.u32(rows.length);
  for (const row of rows) v5RowCodec.write(w, row);
}

export function readV5(r: Reader, group: GroupRows): void {
  group.voids = ResultVoids.read(r);
  for (let left = r.u32('rows'); left > 0; left--) {
    const fields = v5RowCodec.read(r);
    const row = group.get(fields.offset);
    if (row === undefined) throw group.misfit(fields.offset);
    Object.assign(row, fields);
  }
}

export function writeSnoozeReasons(w: Writer, { snoozeReasons }: GroupRows): void {
  w.u32(snoozeReasons.size);
  for (const [offset, reason] of snoozeReasons) {
    w.u64(offset);
    w.str(reason);
  }
}

export function readSnoozeReasons(r: Reader, group: GroupRows): void {
  for (let left = r.u32('rows'); left > 0; left--)
    group.restoreSnoozeReason(r.u64('offset'), r.str('reason'));
}

/** Whether the group needs the section of `writeFairness`. */
export function hasFairnessState(group: GroupRows): boolean {
  const hasSettings = usesFairness(group.fairness) || usesFairness(group.firstFairness);
  return hasSettings || group.skipped.size > 0 || group.outcomes!.pages.size > 0;
}

export function writeFairness(w: Writer, group: GroupRows): void {
  fairnessCodec.write(w, group);
  group.skipped.write(w);
  group.outcomes!.pages.write(w);
}

export function readFairness(r: Reader, group: GroupRows): void {
  Object.assign(group, fairnessCodec.read(r));
  group.skipped.read(r);
  group.outcomes!.pages.read(r);
}
