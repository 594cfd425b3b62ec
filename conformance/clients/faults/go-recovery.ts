// Faults in how the Go library's connections, producers and workers recover from failures.
import type { ClientFault } from './fault.ts';
import { inGo } from './go-source.ts';

const request = inGo('request');
const failover = inGo('failover');
const dial = inGo('dial');
const producer = inGo('producer');
const work = inGo('work');

const afterFailure = (name: string, cases: string, condition: string, action: string): ClientFault =>
  request(name, cases, 'replaced, ok := errors.AsType', `if BUG && ${condition} { ${action} }; $&`);

const afterProduce = (name: string, cases: string, condition: string, action: string): ClientFault =>
  producer(
    name,
    cases,
    'if errors.Is(err, UnknownProducer) && !wasInDoubt {',
    `if BUG && ${condition} { ${action} }; $&`,
  );

const START_OVER = 'p.begin(ctx); offset, _, err = p.produce(ctx, body, count)';

const connectionFaults = [
  request(
    'fixed-timeout',
    'session/long-wait',
    'r.wait+cmp.Or(r.timeout, answerTimeout)',
    'pick(BUG, 2*time.Second, $&)',
  ),
  request('reconnects-without-pause', 'session/outage', 'wait := rand.N(pause)', '$&; if BUG { wait = 0 }'),
  request(
    'doubt-lasts-one-attempt',
    'append/refused-after-retries',
    'r.wasInDoubt, pause =',
    'if refusal, ok := errors.AsType[*ServerError](err); BUG && ok { err = refusal }; $&',
  ),
  afterFailure(
    'reused-key-is-duplicate',
    'key/reused',
    'CodeOf(err) == "IDEMPOTENCY_KEY_REUSED"',
    'return nil',
  ),
  afterFailure(
    'open-requests-dropped',
    'failover/open-requests',
    'errors.Is(err, LogStopped)',
    'r.connection.end(errClosed)',
  ),
  inGo('connection')('goaway-class-believed', 'append/fatal-goaway', 'inDoubt(why)', 'pick(BUG, why, $&)'),
  dial(
    'one-address',
    'session/silent-address failover/addresses-down',
    'results, failures :=',
    'if BUG { round.addresses = round.addresses[:1] }; $&',
  ),
  // Two timers limit the wait for the preface, so this fault disables both.
  dial('handshake-without-timeout', 'session/silent-handshake', '2*silence', 'pick(BUG, time.Hour, $&)'),
  inGo('handshake')('handshake-without-timeout', '', 'Add(silence)', 'Add(pick(BUG, time.Hour, silence))'),
  dial(
    'any-cluster',
    'failover/wrong-cluster',
    'hints := len(round.addresses)',
    '$&; if BUG { round.cluster = clusterID{} }',
  ),
  failover('stays-after-internal', 'failover/node-faults', 'errors.Is(refusal, internalError)', '$& && !BUG'),
  failover('never-moves', 'failover/reader-cut-off', 'addressCount < 2', 'BUG || $&'),
  failover('always-moves', 'failover/cluster-down', 'now.Before(f.staysUntil)', '$& && !BUG'),
];

const producerFaults = [
  producer('seq-not-advanced', 'append/same-value', 'p.client.noteReturned(', 'if BUG { p.next.seq-- }; $&'),
  producer(
    'producer-id-of-32-bits',
    'producer/large-numbers',
    'p.next, p.sameLog, p.maxBatch =',
    'if BUG { next.producer &= 1<<32 - 1 }; $&',
  ),
  afterProduce('registers-after-reconnect', 'producer/keeps-epoch', 'wasInDoubt', 'p.begin(ctx)'),
  afterProduce('takes-name-back', 'producer/fenced', 'CodeOf(err) == "PRODUCER_FENCED"', START_OVER),
  afterProduce('renumbers-after-gap', 'producer/gap-not-hidden', 'errors.Is(err, SeqGap)', START_OVER),
  afterProduce(
    'renumbers-in-doubt',
    'producer/forgotten-after-loss',
    'errors.Is(err, UnknownProducer)',
    START_OVER,
  ),
  afterProduce('never-registers-again', 'producer/forgotten', 'err != nil', 'return 0, err'),
  afterProduce('refused-batch-uses-number', 'producer/permanent-refusal', 'err != nil', 'p.next.seq++'),
  producer('number-in-doubt-reused', 'producer/number-in-doubt', 'p.failure = err', 'if !BUG { $& }'),
  inGo('errors')('gap-retried', 'producer/gap-reported', 'e.Unwrap() != SeqGap', '(BUG || $&)'),
];

const workerFaults = [
  work(
    'stop-ends-extensions',
    'work/extends-while-stopping',
    'context.WithoutCancel(w.claiming)',
    'pick(BUG, w.claiming, $&)',
  ),
  work('first-token-for-all', 'work/several', 'l.job.Log = log', '$&; if BUG { l.token = leases[0].token }'),
  work('one-handler-too-many', 'work/parallel', 'cmp.Or(options.Parallel, 1)', '$& + pick(BUG, 1, 0)'),
  work('retried-at-once', 'work/backoff', 'var outcome uint8', '$&; if BUG { s.delayMs = 0 }'),
  work('claims-forever', 'work/claim-refused', 'case IsRetriable(err)', '$& || BUG'),
  work('lease-not-watched', 'work/lease-runs-out', 'go w.watch(running, l, lose)', 'if !BUG { $& }'),
  work('ends-at-stop', 'work/settles-before-end', 'w.awaitRoom(true)', 'if !BUG { $& }'),
  inGo('lease')(
    'expired-lease-believed',
    'work/one-lease-lost',
    'case outcome != outcomeOK',
    '$& && !(BUG && outcome == outcomeExpired)',
  ),
  afterFailure('claim-failure-is-final', 'work/claim-fails', 'r.op == opClaim', 'return errClosed'),
  afterFailure('extends-until-failure', 'work/extend-fails', 'r.op == opExtend', '<-ctx.Done()'),
];

export const goRecoveryFaults: readonly ClientFault[] = [
  ...connectionFaults,
  ...producerFaults,
  ...workerFaults,
];
