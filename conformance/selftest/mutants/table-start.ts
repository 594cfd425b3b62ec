// The server mutants for the section on the table start in docs/protocol/compaction.md.
import type { Fault } from '../server-mutants.ts';
import { type Mutant, mutantsIn } from './marked.ts';

/** A mutant whose response to DESCRIBE_COMPACTION has these TLVs. */
function reports(name: string, bug: string, tlvs: string): Mutant {
  const code = `return { ...NOT_COMPACTED, enabled: 1, ${tlvs} }`;
  return { name, bug, at: '«»if (slot?.replica !== replica)', code };
}

export const tableStartMutants: readonly Fault[] = [
  ...mutantsIn('src/features/compaction/service.ts', [
    reports('table-start-missing', 'a compacted log lacks the TLV table_start', 'keylessRetained: 0'),
    reports('table-start-skips-live', "the table start is the log's end", 'tableStart: replica.committedEnd'),
    reports(
      'table-start-inside-batch',
      'the table start is inside a batch',
      'tableStart: replica.logStart + 1',
    ),
    reports(
      'table-start-below-log-start',
      'the table start does not follow a trim',
      'tableStart: 0, keylessRetained: replica.logStart === 0 ? 2 : 0',
    ),
    reports(
      'keyless-not-counted',
      'keyless_retained is always 0',
      'tableStart: replica.logStart, keylessRetained: 0',
    ),
  ]),
  ...mutantsIn('src/replica/modules/compaction/keyless.ts', [
    {
      name: 'compacted-log-accepts-keyless',
      bug: 'a compacted log accepts a record without a key',
      at: 'return «!hasKey»;',
      code: 'false',
    },
  ]),
  ...mutantsIn('src/serve/request.ts', [
    {
      name: 'table-start-without-bit',
      bug: 'DESCRIBE_COMPACTION has its TLVs although bit 16 is not active',
      at: '«this.client.session.lacksFeature?.(later.feature)»',
      code: 'false',
    },
  ]),
];
