// Faults for the TypeScript client.
import type { ClientFault } from './fault.ts';
import { faultsIn } from './fault.ts';

const at = (file: string) => faultsIn(`src/client/${file}.ts`);

export const typescriptFaults: readonly ClientFault[] = [
  at('machine')('any-plane', 'handshake/wrong-plane', 'answer.plane !== PLANE_CLIENT', '($& && !BUG)'),
  at('machine')('any-status', 'handshake/refused', 'answer.status !== 0 ||', '!BUG && $&'),
  at('machine')('ping-ignored', 'session/ping', 'const { data } = ping.read(', 'if (BUG) return; $&'),
  at('machine')('silent-reader', 'session/ping-while-receiving', 'const seemsIdle =', '$& !BUG &&'),
  at('machine')(
    'waits-forever',
    'session/silent-read session/silent-after-reconnect',
    'if (silentMs > this.#idleMs)',
    'if (!BUG && silentMs > this.#idleMs)',
  ),
  at('machine')(
    'own-pause-counts',
    'session/paused',
    'this.#lastReceivedMs += lateMs;',
    'this.#lastReceivedMs = BUG ? this.#lastTickMs : this.#lastReceivedMs + lateMs;',
  ),
  at('subscription')('receive-buffer-reused', 'read/split-frames', 'frame.keep();', 'if (!BUG) $&'),
  at('subscription')(
    'start-resolved-again',
    'position/start-kept',
    'if (this.#ending !== null) return; if (this.#link.isClosed)',
    'if (BUG && this.#state.receivedEnd === this.startOffset) this.#state.receivedEnd = -1; $&',
  ),
  at('subscription')('no-further-credit', 'read/credit', 'if (addBytes > 0', '$& && !BUG'),
  at('subscription')(
    'no-prev-term',
    'read/rollback read/rollback-then-growth',
    'state.receivedTerm < 0 ?',
    'BUG || $&',
  ),
  at('call')('features-ignored', 'handshake/old-server', '!server.features[feature]', '$& && !BUG'),
  at('invoke')('later-tlvs-sent', 'work/done', 'jobs && withJobs', '(jobs || BUG) && withJobs'),
  at('call')(
    'doubt-forgotten',
    'key/refused-after-loss key/refused-after-doubt',
    'const mayHaveEffect =',
    '$& !BUG &&',
  ),
  at('call')(
    'lost-counts-as-refused',
    'append/lost-request append/lost-together',
    'this.#wasLost = true;',
    "$& if (BUG) return this.#fail(withOutcome(error, 'none'));",
  ),
  at('call')(
    'lost-is-sent-again',
    'append/lost-answer session/silent-append',
    "this.#spec.retry === 'always' && !this.#link.isClosed",
    'BUG || ($&)',
  ),
  at('call')('doubtful-is-sent-again', 'errors/leadership-lost', '|| !error.outcomeUnknown', '$& || BUG'),
  at('client')('token-to-anywhere', 'auth/far', 'tls === undefined && remote !== undefined', '$& && !BUG'),
  at('connection')(
    'deaf-while-writing',
    'frames/reads-while-writing',
    'if (chunks.length > 1) socket.uncork();',
    "$& if (BUG && socket.writableNeedDrain) socket.pause().once('drain', () => socket.resume());",
  ),
  at('failover')(
    'stays-with-its-node',
    'append/leader-moves append/node-cut-off session/shutting-down',
    'nowMs < this.#staysUntilMs',
    'BUG || $&',
  ),
  at('producer-core')('window-ignored', 'producer/window', 'this.#window = window;', 'if (!BUG) $&'),
  at('subscription')(
    'empty-deliver-is-damage',
    'read/empty-deliver',
    'this.#state.received(batches, 0, batches.length)',
    'BUG && batches.length === 0 ? this.#state.received(Buffer.alloc(1), 0, 1) : $&',
  ),
  at('call')('stays-with-old-log', 'append/log-replaced', 'const goesToNewLog =', '$& !BUG &&'),
  at('call')(
    'doubt-goes-to-new-log',
    'key/log-replaced',
    '=== true && !this.#isInDoubt',
    '=== true && (BUG || !this.#isInDoubt)',
  ),
  at('link')(
    'stays-with-old-cluster',
    'append/server-replaced',
    'const clusterId =',
    '$& BUG ? this.#clusterId :',
  ),
  at('tls-files')(
    'files-read-once',
    'environment/renewed',
    'lastWarning: string | null = null;',
    '$& if (BUG) return () => current;',
  ),
  at('groups/ensure')('never-alters', 'ensure/alters', 'changed.length > 0', '$& && !BUG'),
  at('groups/error-text')('no-trace', 'work/stack-trace', 'text += frame;', 'if (!BUG) $&'),
  at('groups/attempt')('shutdown-uses-attempt', 'shutdown/snoozes', 'interruption !== null', '$& && !BUG'),
  at('groups/attempt')('early-return-is-done', 'shutdown/return-at-signal', 'abort !== null', '$& && !BUG'),
  at('groups/attempt')(
    'failure-is-snoozed',
    'shutdown/failure-before-deadline',
    'const isLate =',
    'if (BUG) return INTERRUPTED; $&',
  ),
  at('groups/source')(
    'snooze-is-released',
    'shutdown/old-server',
    '...SNOOZE_AS_FAILURE }',
    '...SNOOZE_AS_FAILURE, ...(BUG ? { action: Settle.RELEASE } : {}) }',
  ),
  at('groups/error-text')(
    'message-is-cut-off',
    'work/long-error',
    'shortened(errorText(thrown), ERROR_SIZE_MAX - traceSize)',
    'BUG ? errorText(thrown).slice(-100) : $&',
  ),
  at('groups/ensure')('never-creates', 'ensure/creates', 'if (current === null', '$& && !BUG'),
  at('endpoint')(
    'token-variable-ignored',
    'environment/token',
    "variable('SIDELOG_TOKEN')",
    'BUG ? undefined : $&',
  ),
  at('producer')(
    'producer-omits-uid',
    'producer/replaced-after-append',
    'logUid: this.#uid,',
    'logUid: BUG ? undefined : this.#uid,',
  ),
  at('groups/leases')(
    'loss-not-told',
    'work/taken-over work/canceled',
    'this.lose(lease, WHY_LOST[outcome]);',
    'if (!BUG) $&',
  ),
  at('compaction/table-range')(
    'table-start-ignored',
    'table/start table/overtaken',
    'if (!isCompacted) return retained;',
    'if (BUG) return retained; $&',
  ),
  at('compaction/table-range')(
    'table-start-required',
    'table/old-server',
    'if (tableStart <= logStart) return retained;',
    "if (BUG && tableStart === 0) throw new Error('no table start'); $&",
  ),
  at('compaction/table-range')(
    'table-end-read-first',
    'table/end-last',
    'end: later.committedEnd',
    'end: BUG ? committedEnd : later.committedEnd',
  ),
  at('compaction/table-range')(
    'table-start-of-other-log',
    'table/replaced',
    'const later = await',
    `if (BUG) {
      const other = await invoke(context, FETCH, { log, ...READ_END });
      return { logUid: other.logUid.toString('hex'), start: tableStart, end: other.committedEnd, resumes: false };
    } $&`,
  ),
  at('compaction/table-range')(
    'resumes-at-table-start',
    'table/resume',
    'start: checkpoint.nextOffset,',
    'start: BUG ? (await invoke(context, DESCRIBE_COMPACTION, ref)).tableStart : checkpoint.nextOffset,',
  ),
];
