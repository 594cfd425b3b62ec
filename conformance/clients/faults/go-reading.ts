// Faults in the Go library's readers and positions.
import type { ClientFault } from './fault.ts';
import { inGo } from './go-source.ts';

const read = inGo('read');
const request = inGo('request');

const afterFetch = (name: string, cases: string, condition: string, action: string): ClientFault =>
  read(
    name,
    cases,
    'batches, err := r.fetch(ctx, origin, offset)',
    `$&; if BUG && ${condition} { ${action} }`,
  );

const readerFaults = [
  afterFetch(
    'skips-trimmed-records',
    'read/trimmed read/overtaken position/trimmed',
    'errors.Is(err, OffsetOutOfRange)',
    'r.next = Earliest; continue',
  ),
  afterFetch(
    'hides-data-loss',
    'read/data-loss',
    'errors.Is(err, DataLoss)',
    'r.next = rangeEnd(err); continue',
  ),
  afterFetch(
    'goes-back-to-end',
    'read/beyond-end',
    'errors.Is(err, OffsetOutOfRange)',
    'r.next = rangeEnd(err); continue',
  ),
  afterFetch('error-is-end', 'read/refused-page read/log-deleted', 'err != nil', 'return nil'),
  afterFetch('short-page-is-end', 'read/short-pages', 'offset > 1 && !r.follows', 'return err'),
  afterFetch('empty-page-is-end', 'read/empty-response', 'len(batches.rest) == 0', 'return err'),
  read(
    'corrupt-batch-is-one-record',
    'read/corrupt-page',
    'r.next = next',
    'if BUG { r.next++ } else { $& }',
  ),
  read(
    'offset-of-32-bits',
    'read/large-offsets',
    'r.next = record.Offset + 1',
    '$&; if BUG { r.next &= 1<<32 - 1 }',
  ),
  read(
    'empty-value-is-null',
    'read/record-fields',
    'if err := each(record); err != nil {',
    'if BUG && len(record.Value) == 0 { record.Value = nil }; $&',
  ),
  read(
    'polls-without-waiting',
    'read/no-busy-polling',
    'q.payload = fetchPayload(',
    'if BUG { q.wait = 0 }; $&',
  ),
  read(
    'reported-term-ignored',
    'read/rollback-before-first-record',
    'term != 0 && r.term == 0',
    '$& && !BUG',
  ),
  read('stale-reads', 'read/own-writes', '.u8(linearizable)', '.u8(pick[uint8](BUG, 0, linearizable))'),
  inGo('errors')('range-ends-early', 'read/range', 'e.conflict = string(', 'if BUG { e.RangeEnd-- }; $&'),
  request(
    'resumes-one-early',
    'read/cut-response read/temporary-error read/new-leader',
    'var replaced *newClusterError',
    'if BUG && r.op == opFetch { rewind(r.payload) }; $&',
  ),
];

const positionFaults = [
  read(
    'missing-position-is-zero',
    'position/missing',
    'return Earliest, nil',
    'if BUG { return 0, nil }; $&',
  ),
  read(
    'any-error-is-missing',
    'position/unreadable',
    'errors.Is(err, PositionNotFound)',
    '$& || BUG && err != nil',
  ),
  read(
    'position-of-32-bits',
    'position/large-offset',
    'expected := p.Offset',
    '$&; if BUG { offset &= 1<<32 - 1 }',
  ),
  read(
    'store-error-ignored',
    'position/refused',
    'if errors.Is(err, PositionMismatch) {',
    'if BUG { err = nil }; $&',
  ),
  read('conflicts-with-itself', 'position/lost-response', 'present == offset', '$& && !BUG'),
  read('position-without-term', 'position/rollback', 'if p.canRollBack', '$& && !BUG'),
  read('position-overwritten', 'position/moved', '.u64(expected)', '.u64(pick(BUG, none, expected))'),
  read(
    'stores-before-processing',
    'position/after-processing',
    'func (p *Position) Read(ctx context.Context, each func(Record) error, with ...ReadOption) error {',
    '$& if BUG { handle := each; each = func(r Record) error { p.Store(r.Offset + 1); return handle(r) } }',
  ),
  request(
    'sent-counts-as-stored',
    'position/lost-request',
    'var replaced *newClusterError',
    'if BUG && r.op == opPutPosition { return nil }; $&',
  ),
];

export const goReadingFaults: readonly ClientFault[] = [...readerFaults, ...positionFaults];
