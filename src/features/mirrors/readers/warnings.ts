// The notes of a mirror's status about its source's readers. Each function returns '' if there is none.
import { awaitsForwards } from '../../../replica/modules/described-rules.ts';
import { DESCRIBED_READERS, Outcome } from '../../../replica/modules/described-readers.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { listNames } from '../../../serve/list-names.ts';
import { ReaderKind } from '../../../wire/operations/mirror-readers.ts';
import { SOURCE_READERS } from '../../../wire/operations/mirrors.ts';
import type { MirrorTask } from '../task.ts';

export function warnOfRefusal(log: string, { readers: { refusal }, loop }: MirrorTask): string {
  if (refusal === '' || loop.failure !== null) return '';
  return `a promotion of the mirror ${log} would lack the current groups and crons of its source, or its positions: ${refusal}`;
}

export function warnOfUnfinishedPromotion({ name: log, state: { modules } }: LogReplica): string {
  if (!modules.has(DESCRIBED_READERS)) return '';
  const table = modules.of(DESCRIBED_READERS);
  const pending = table
    .pending()
    .flatMap(({ reader }) => (reader.kind === ReaderKind.SUMMARY ? [] : reader.name));
  if (pending.length > 0)
    return `the promotion of ${log} has not created ${listNames(pending)}: run "sidelog log promote ${log}" again`;
  if (!awaitsForwards(modules)) return '';
  const names = table
    .list(ReaderKind.FORWARD)
    .flatMap(({ reader, outcome }) => (outcome === Outcome.AWAITED ? reader.name : []));
  return (
    `the promoted log ${log} keeps its records for the forwards of its former source: add ${listNames(names)} to ` +
    `the server's settings, or run "sidelog position put ${log} ${SOURCE_READERS} none"`
  );
}
