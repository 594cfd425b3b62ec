// Faults for the TypeScript client.
import type { ClientFault } from './fault.ts';
import { faultsIn } from './fault.ts';

const at = (file: string) => faultsIn(`src/client/${file}.ts`);

export const typescriptFaults: readonly ClientFault[] = [
  at('machine')('any-plane', 'handshake/wrong-plane', 'answer.plane !== PLANE_CLIENT', '($& && !BUG)'),
  at('machine')('any-status', 'handshake/refused', 'answer.status !== 0 ||', '!BUG && $&'),
  at('machine')('ping-ignored', 'session/ping', 'const { data } = ping.read(', 'if (BUG) return; $&'),
  at('call')('features-ignored', 'handshake/old-server', '!server.features[feature]', '$& && !BUG'),
  at('call')('later-tlvs-sent', 'work/done', 'jobs && how.withJobs', '(jobs || BUG) && how.withJobs'),
  at('call')(
    'doubt-forgotten',
    'key/refused-after-loss key/refused-after-doubt',
    'const mayHaveEffect =',
    '$& !BUG &&',
  ),
  at('call')(
    'lost-counts-as-refused',
    'append/lost-request',
    'this.#wasLost = true;',
    "$& if (BUG) return this.#fail(withOutcome(error, 'none'));",
  ),
  at('call')(
    'lost-is-sent-again',
    'append/lost-answer',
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
  at('retry')(
    'stays-with-its-node',
    'append/leader-moves append/node-cut-off session/shutting-down',
    'OTHERS_MAY_SERVE.has(error.status)',
    '$& && !BUG',
  ),
  at('producer-core')('window-ignored', 'producer/window', 'this.#window = window;', 'if (!BUG) $&'),
  at('subscription')(
    'empty-deliver-is-damage',
    'read/empty-deliver',
    'this.#state.received(batches, 0, batches.length)',
    'BUG && batches.length === 0 ? this.#state.received(Buffer.alloc(1), 0, 1) : $&',
  ),
  at('groups/leases')(
    'loss-not-told',
    'work/taken-over',
    'this.lose(lease, WHY_LOST[outcome]);',
    'if (!BUG) $&',
  ),
];
