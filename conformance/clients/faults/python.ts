// Faults for the Python library. A patch stays within its line, so that it needs no indentation.
import type { ClientFault } from './fault.ts';
import { faultsIn } from './fault.ts';

export const PYTHON_LIBRARY = 'clients/python/sidelog';

/** Appended to each module that has a fault. */
export const PYTHON_HELPERS = `
import itertools, os, struct

_counter, _log_ends = itertools.count(), {}

def MUT(name):
    return os.environ.get("SIDELOG_FAULT") == name

def _restamped(request):
    from sidelog._core.records import decode_batch, encode, encode_batch
    at = request.payload.index(b"SLB1")
    epoch, producer, seq = struct.unpack_from(">HQQ", request.payload, at + 54)
    records = [encode(record._replace(time=record.time + 1)) for record in decode_batch(request.payload[at:])]
    request.payload = request.payload[:at] + encode_batch(records, producer, epoch, seq)

def _note_log_end(page):
    at = page.batches.rfind(b"SLB1")
    if 0 <= at <= len(page.batches) - 72:
        base, _, _, _, count = struct.unpack_from(">QQIII", page.batches, at + 24)
        _log_ends[base + count] = page.committed_end

def _from_earliest(request):
    at = 2 + struct.unpack_from(">H", request.payload)[0]
    request.payload = request.payload[:at] + b"\\1" + request.payload[at + 1:]
`;

const inModule = (name: string) => faultsIn(`${PYTHON_LIBRARY}/${name}.py`);
const append = inModule('_core/append');
const errors = inModule('_core/errors');
const leases = inModule('_core/leases');
const producer = inModule('_core/producer');
const protocol = inModule('_core/protocol');
const read = inModule('_core/read');
const records = inModule('_core/records');
const routing = inModule('_core/routing');
const table = inModule('_core/table');
const wire = inModule('_core/wire');
const connection = inModule('_io/connection');
const dialer = inModule('_io/dialer');
const tls = inModule('_io/tls');
const handlers = inModule('_work/handlers');

const TLS = 'context.set_alpn_protocols(["sidelog/1"])';
const CLASS = 'self.kind, _, retry_after_ms = fields.numbers("BBI")';
const RETRY = 'request.was_in_doubt = error.outcome_unknown';
const BEGUN = 'self.same_log = log_pin(ext) or self.same_log';

export const pythonFaults: readonly ClientFault[] = [
  protocol('any-magic', 'handshake/wrong-magic', 'preface[:5] != PREFACE[:5]', '($& and not BUG)'),
  protocol('no-grease', 'handshake/grease', '+ grease', '+ (NO_EXT if BUG else grease)'),
  protocol(
    'silent-reader',
    'session/ping-while-receiving',
    'min(ping_at, self._sent_at',
    'ping_at if BUG else $&',
  ),
  protocol(
    'only-frames-are-heard',
    'session/slow-frame',
    'now, math.inf if not self._input:',
    '(self._heard_at, self._pinged_at) if BUG and self._input else (now, math.inf)\n        if not self._input:',
  ),
  dialer(
    'first-features-kept',
    'key/downgraded-server',
    'self.router.connected(connection.protocol.terms)',
    '$&; connection.protocol.terms = vars(self).setdefault("first", connection.protocol.terms) if BUG else connection.protocol.terms',
  ),
  append('empty-key-omitted', 'append/empty-key', 'None if key is None', '$& or (BUG and not key)'),
  read(
    'position-is-log-end',
    'seeded/positions',
    'ranged("offset", offset, 0, NONE)',
    '$&; offset = _log_ends.get(offset, offset) if BUG else offset',
  ),
  read(
    'term-lost-at-empty-poll',
    'seeded/reads',
    'return self._decode(page.batches, page.start)',
    'self._term *= not (BUG and wait and not page.batches); _note_log_end(page); $&',
  ),
  append(
    'keys-from-counter',
    'seeded/appends',
    'uuid.uuid4().bytes',
    '(next(_counter).to_bytes(16) if BUG else $&)',
  ),
  tls('authority-ignored', 'tls/trusted', 'return self.ca or', 'return None if BUG else self.ca or'),
  tls('any-name', 'tls/other-name', TLS, '$&; context.check_hostname &= not BUG'),
  tls(
    'any-authority',
    'tls/unknown-authority',
    TLS,
    '$&; context = ssl._create_unverified_context() if BUG else context',
  ),
  dialer('no-token-to-loopback', 'auth/loopback', 'or is_loopback(sock.getpeername()[0])', '$& and not BUG'),
  wire(
    'strict-tlvs',
    'frames/unknown-tlvs errors/unknown-permanent',
    'found[kind] = block.sized()',
    '$&; BUG and kind > 255 and block.take(1 << 20)',
  ),
  connection('broken-answer-survived', 'frames/short-answer', 'self.end(reason)', 'BUG or $&'),
  wire('rest-ignored', 'frames/long-answer', 'if self.left:', 'if self.left and not BUG:'),
  protocol(
    'answers-by-order',
    'frames/out-of-order',
    'if self._open.pop(request_id, None) != op:',
    'if self._open.pop(request_id := min(self._open) if BUG else request_id, None) != op:',
  ),
  protocol(
    'stray-answer-ignored',
    'frames/unknown-id',
    'if flags & RESPONSE:',
    'if flags & RESPONSE and not (BUG and request_id not in self._open):',
  ),
  protocol(
    'goaway-ignored',
    'session/goaway',
    'elif op == wire.GOAWAY:',
    'elif op == wire.GOAWAY and not BUG:',
  ),
  errors(
    'class-by-code',
    'errors/unknown-retriable errors/unknown-outcome',
    CLASS,
    '$&; self.kind *= not (BUG and code > Code.INTERNAL)',
  ),
  errors('any-bit-retries', 'errors/unknown-bits', CLASS, '$&; self.kind |= BUG and self.kind > 0'),
  errors(
    'class-compared-whole',
    'errors/unknown-bits-retriable',
    CLASS,
    '$&; self.kind *= not (BUG and self.kind > 15)',
  ),
  routing(
    'no-pause',
    'errors/retry-after errors/backoff',
    'delay = error.retry_after or random.uniform(0, self._backoff)',
    '$&; delay *= not BUG',
  ),
  connection(
    'done-when-sent',
    'append/plain',
    'if share:',
    'BUG and request.op == 0x20 and self._responses.pop(attempt.request_id).set_result(bytes(38))\n        if share:',
  ),
  routing(
    'doubt-forgotten',
    'append/refused-after-loss producer/refused-after-loss',
    RETRY,
    '$&; request.was_in_doubt &= not BUG',
  ),
  routing(
    'batch-built-anew',
    'producer/lost-answer producer/refused-batch producer/leader-dies',
    RETRY,
    '$&; BUG and request.op == 0x20 and _restamped(request)',
  ),
  routing(
    'read-begins-anew',
    'read/lost-connection',
    RETRY,
    '$&; BUG and request.op == 0x30 and _from_earliest(request)',
  ),
  append(
    'schedule-without-key',
    'schedule/lost-answer',
    'payload = text(self.log) + due + ext',
    'ext = NO_EXT if BUG else ext; $&',
  ),
  producer('seq-from-zero', 'producer/numbering', BEGUN, '$&; self.seq *= not BUG'),
  producer(
    'producer-without-uid',
    'producer/log-replaced',
    BEGUN,
    '$&; self.same_log = NO_EXT if BUG else self.same_log',
  ),
  records(
    'any-compression-is-plain',
    'read/unknown-compression',
    'if packing == 0:',
    'if packing == 0 or BUG:',
  ),
  records('unpacks-all', 'read/gzip-bomb', 'min(size, MAX_FRAME) + 1', '0 if BUG else $&'),
  handlers(
    'handler-not-awaited',
    'work/done work/stop',
    'lambda: self._call(handler, lease),',
    '(lambda: threads.submit(lambda: self._call(handler, lease)) and None) if BUG else $&',
  ),
  leases(
    'long-lease-believed',
    'work/lost-connection',
    'min(self.seconds, _LEASE_AFTER_DISCONNECT)',
    '(self.seconds if BUG else $&)',
  ),
  routing(
    'settled-once',
    'work/lost-settlement',
    'error.outcome_unknown |= request.was_in_doubt',
    '$&; error.retriable &= not (BUG and request.op == 0x44)',
  ),
  table(
    'table-end-read-first',
    'table/end-last',
    'end=later.committed_end',
    'end=retained.end if BUG else later.committed_end',
  ),
  table(
    'table-start-of-other-log',
    'table/replaced',
    'range_request(self._log, retained.pin))',
    'range_request(self._log, NO_EXT if BUG else retained.pin)); retained = retained._replace(pin=later.pin)',
  ),
];
