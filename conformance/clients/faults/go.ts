// Faults for the Go library.
import type { ClientFault } from './fault.ts';
import { goCombinedFaults } from './go-combined.ts';
import { goReadingFaults } from './go-reading.ts';
import { goRecoveryFaults } from './go-recovery.ts';
import { inGo as at } from './go-source.ts';

export const goFaults: readonly ClientFault[] = [
  ...goRecoveryFaults,
  ...goReadingFaults,
  ...goCombinedFaults,
  at('connection')('silent-reader', 'session/ping-while-receiving', 'case seemsIdle', '$& && !BUG'),
  at('append')(
    'strict-flags',
    'frames/unknown-flags',
    'flags, _, ext := r.u8(), r.u8(), r.end()',
    '$&; if BUG && flags > 1 { r.take(1) }',
  ),
  at('append')(
    'key-dropped',
    'key/lost-answer key/old-server',
    'case o.key != nil:',
    'case o.key != nil && !BUG:',
  ),
  at('append')('time-dropped', 'schedule/old-server', 'case o.due != nil:', 'case o.due != nil && !BUG:'),
  at('read')('whole-first-batch', 'read/within-batch', 'record.Offset < r.next', '$& && !BUG'),
  at('read')(
    'read-without-uid',
    'read/log-replaced read/replaced-between-pages position/log-uid position/log-replaced',
    'batches.rest = answer.rest',
    '$&; if BUG { r.sameLog = nil }',
  ),
  at('record')(
    'body-unchecked',
    'read/body-crc read/body-crc-gzip',
    'if bodyCRC !=',
    'if !BUG && bodyCRC !=',
  ),
  at('record')('header-unchecked', 'read/header-crc', '|| headCRC !=', '|| !BUG && headCRC !='),
  at('record')('count-unchecked', 'read/wrong-sizes', 'len(records) != int(count)', '$& && !BUG'),
  at('record')('time-unchecked', 'read/bad-records', 'record.Time > timeMax', '$& && !BUG'),
  at('job')(
    'failure-released',
    'work/failure work/expired',
    'return settlement{action: chosen.action,',
    'if BUG { chosen.action = actionRelease }; $&',
  ),
  at('work')('last-claim-dropped', 'work/claim-after-stop', 'needsAnswer: true', 'needsAnswer: !BUG'),
  at('work')('never-extends', 'work/extends', 'go w.keep(running, l, lose)', 'if !BUG { $& }'),
  at('table')('table-start-ignored', 'table/start', 'status.TableStart <= kept.start', '$& || BUG'),
  at('table')(
    'table-end-read-first',
    'table/end-last',
    'return tablePage{uid: kept.uid,',
    'if BUG { later.end = kept.end }; $&',
  ),
];
