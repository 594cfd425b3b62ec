// Faults in the Go library's readers and positions.
import type { ClientFault } from './fault.ts';
import { inGo } from './go-source.ts';

const read = inGo('read');
const position = inGo('position');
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
    'replaced, ok := errors.AsType',
    'if BUG && r.op == opFetch { rewind(r.payload) }; $&',
  ),
];

const positionFaults = [
  position(
    'missing-position-is-zero',
    'position/missing',
    'p.Offset = probe.logStart',
    '$&; if BUG { p.Offset, p.isStored = 0, true }',
  ),
  position(
    'any-error-is-missing',
    'position/unreadable',
    'errors.Is(err, PositionNotFound)',
    '$& || BUG && err != nil',
  ),
  position(
    'position-of-32-bits',
    'position/large-offset',
    'ext := p.sameLog',
    '$&; if BUG { offset &= 1<<32 - 1 }',
  ),
  position(
    'store-error-ignored',
    'position/refused',
    'refusal, ok := errors.AsType',
    'if BUG { return nil }; $&',
  ),
  position(
    'conflicts-with-itself',
    'position/lost-response',
    'slices.Contains(p.inDoubt, refusal.nextOffset)',
    '$& && !BUG',
  ),
  position('position-without-term', 'position/rollback', 'if p.canRollBack', '$& && !BUG'),
  position(
    'position-overwritten',
    'position/moved',
    '.u64(p.expected())',
    '.u64(pick(BUG, none, p.expected()))',
  ),
  position(
    'stores-before-processing',
    'position/after-processing',
    'func (p *Position) Read(ctx context.Context, each func(Record) error, with ...ReadOption) error {',
    '$& if BUG { next := each; each = func(r Record) error { p.StoreContext(ctx, r.Offset + 1); return next(r) } }',
  ),
  request(
    'sent-counts-as-stored',
    'position/lost-request',
    'replaced, ok := errors.AsType',
    'if BUG && r.op == opPutPosition { return nil }; $&',
  ),
];

export const goReadingFaults: readonly ClientFault[] = [...readerFaults, ...positionFaults];
