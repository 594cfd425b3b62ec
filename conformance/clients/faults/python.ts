// Faults for the Python library. A patch stays within its line, so that it needs no indentation.
import type { ClientFault } from './fault.ts';
import { faultsIn } from './fault.ts';

export const PYTHON_LIBRARY = 'examples/clients/sidelog.py';

/** Stands at the end of the copy. */
export const PYTHON_HELPERS = `
def MUT(name):
    return os.environ.get("SIDELOG_FAULT") == name

def _restamped(request):
    at = request.payload.index(b"SLB1")
    epoch, producer, seq = unpack_from(">HQQ", request.payload, at + 54)
    records = [encode(record._replace(time=record.time + 1)) for record in decode_batch(request.payload[at:])]
    request.payload = request.payload[:at] + encode_batch(records, producer, epoch, seq)

def _from_earliest(request):
    at = 2 + unpack_from(">H", request.payload)[0]
    request.payload = request.payload[:at] + b"\\1" + request.payload[at + 1:]
`;

const fault = faultsIn(PYTHON_LIBRARY);
const TLS = 'tls.set_alpn_protocols(["sidelog/1"])';
const CLASS = 'self.kind, _, retry_after_ms = fields.numbers("BBI")';
const RETRY = 'request.was_in_doubt = error.outcome_unknown';
const BEGUN = 'self.same_log = _same_log(ext) or self.same_log';

export const pythonFaults: readonly ClientFault[] = [
  fault('any-magic', 'handshake/wrong-magic', 'answer[:5] != b"\\xfaSLGC"', '($& and not BUG)'),
  fault('no-grease', 'handshake/grease', '+ grease', '+ (NO_EXT if BUG else grease)'),
  fault('authority-ignored', 'tls/trusted', 'cafile=ca or', 'cafile=None if BUG else ca or'),
  fault('any-name', 'tls/other-name', TLS, '$&; tls.check_hostname &= not BUG'),
  fault(
    'any-authority',
    'tls/unknown-authority',
    TLS,
    '$&; tls = ssl._create_unverified_context() if BUG else tls',
  ),
  fault('no-token-to-loopback', 'auth/loopback', 'or _is_loopback(sock)', '$& and not BUG'),
  fault(
    'strict-tlvs',
    'frames/unknown-tlvs errors/unknown-permanent',
    'found[kind] = block.sized()',
    '$&; BUG and kind > 255 and block.take(1 << 20)',
  ),
  fault('broken-answer-survived', 'frames/short-answer', 'connection.end(why)', 'BUG or $&'),
  fault('rest-ignored', 'frames/long-answer', 'if self.left:', 'if self.left and not BUG:'),
  fault(
    'answers-by-order',
    'frames/out-of-order',
    'slot = self._slots.get(id)',
    'id = min(self._slots) if BUG else id; $&',
  ),
  fault(
    'stray-answer-ignored',
    'frames/unknown-id',
    'if flags & RESPONSE:',
    'if flags & RESPONSE and not (BUG and id not in self._slots):',
  ),
  fault('goaway-ignored', 'session/goaway', 'elif op == GOAWAY:', 'elif op == GOAWAY and not BUG:'),
  fault(
    'class-by-code',
    'errors/unknown-retriable errors/unknown-outcome',
    CLASS,
    '$&; self.kind *= not (BUG and code > Code.INTERNAL)',
  ),
  fault('any-bit-retries', 'errors/unknown-bits', CLASS, '$&; self.kind |= BUG and self.kind > 0'),
  fault(
    'class-compared-whole',
    'errors/unknown-bits-retriable',
    CLASS,
    '$&; self.kind *= not (BUG and self.kind > 15)',
  ),
  fault(
    'no-pause',
    'errors/retry-after errors/backoff',
    'wait = error.retry_after or random.uniform(0, pause)',
    '$&; wait *= not BUG',
  ),
  fault(
    'done-when-sent',
    'append/plain',
    'offset = producer.send([record])',
    'offset = threading.Thread(target=producer.send, args=([record],)).start() if BUG else producer.send([record])',
  ),
  fault(
    'doubt-forgotten',
    'append/refused-after-loss producer/refused-after-loss',
    RETRY,
    '$&; request.was_in_doubt &= not BUG',
  ),
  fault(
    'batch-built-anew',
    'producer/lost-answer producer/refused-batch producer/leader-dies',
    RETRY,
    '$&; BUG and request.op == PRODUCE and _restamped(request)',
  ),
  fault(
    'read-begins-anew',
    'read/lost-connection',
    RETRY,
    '$&; BUG and request.op == FETCH and _from_earliest(request)',
  ),
  fault(
    'schedule-without-key',
    'schedule/lost-answer',
    'payload = text(log) + due + ext',
    'ext = NO_EXT if BUG else ext; $&',
  ),
  fault('seq-from-zero', 'producer/numbering', BEGUN, '$&; self.seq *= not BUG'),
  fault(
    'producer-without-uid',
    'producer/log-replaced',
    BEGUN,
    '$&; self.same_log = NO_EXT if BUG else self.same_log',
  ),
  fault(
    'any-compression-is-plain',
    'read/unknown-compression',
    'if packing == 0:',
    'if packing == 0 or BUG:',
  ),
  fault('unpacks-all', 'read/gzip-bomb', 'min(size, _MAX_FRAME) + 1', '0 if BUG else $&'),
  fault(
    'handler-not-awaited',
    'work/done work/stop',
    '_call_handler(self._handler, lease.job)',
    'threading.Thread(target=self._handler, args=(lease.job,)).start() if BUG else $&',
  ),
  fault(
    'long-lease-believed',
    'work/lost-connection',
    'min(self.seconds, _LEASE_AFTER_DISCONNECT)',
    '(self.seconds if BUG else $&)',
  ),
  fault(
    'settled-once',
    'work/lost-settlement',
    'error.outcome_unknown |= request.was_in_doubt',
    '$&; error.retriable &= not (BUG and request.op == SETTLE)',
  ),
];
