// Faults for the Go library.
import type { ClientFault } from './fault.ts';
import { faultsIn } from './fault.ts';

export const GO_LIBRARY = 'examples/clients/go';

/** A further file of the copy. */
export const GO_HELPERS = `package sidelog

import "os"

func MUT(name string) bool { return os.Getenv("SIDELOG_FAULT") == name }
`;

const at = (file: string) => faultsIn(`${GO_LIBRARY}/${file}.go`);

export const goFaults: readonly ClientFault[] = [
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
    'read/log-replaced position/log-uid',
    'r.sameLog = sameLog(answer.ext(), r.sameLog)',
    '$&; if BUG { r.sameLog = nil }',
  ),
  at('record')('body-unchecked', 'read/body-crc', 'if bodyCRC !=', 'if !BUG && bodyCRC !='),
  at('record')('header-unchecked', 'read/header-crc', '|| headCRC !=', '|| !BUG && headCRC !='),
  at('record')('count-unchecked', 'read/wrong-sizes', 'len(records) != int(count)', '$& && !BUG'),
  at('record')('time-unchecked', 'read/bad-records', 'record.Time >= 1<<53', '$& && !BUG'),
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
