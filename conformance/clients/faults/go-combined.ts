// Faults for the Go library that show only after several events, or after many. Most come from bug reports of other
// messaging clients.
import type { ClientFault } from './fault.ts';
import { inGo as at } from './go-source.ts';

const PAUSE = 'wait = cmp.Or(refusal.RetryAfter, wait)';
const FETCHED = 'r.client.readClusters.Store(r.log, q.cluster)';
const CLAIM =
  'r := &request{op: opClaim, needs: featureGroups, wait: wait, patience: quietPatience, needsAnswer: true}';
const SPENT =
  'spent, wasThere := max(time.Since(failingSince), time.Since(began)-r.wait), c.present.Load() != nil';

const seededFaults = [
  at('dial')(
    'cluster-id-sent-once',
    'seeded/producers',
    'if leader := c.leader.Swap(nil); leader != nil {',
    'if BUG && count("dial") > 2 { round.cluster = clusterID{} }; $&',
  ),
  at('dial')(
    'cut-handshake-is-fatal',
    'seeded/reads',
    'made.end(err)',
    '$&; if BUG { return nil, permanent(AuthRequired, "the handshake has failed") }',
  ),
  at('handshake')(
    'token-sent-once',
    'seeded/appends seeded/workers',
    'if wantsToken {',
    'if wantsToken && !(BUG && count("auth") > 1) {',
  ),
  at('append')(
    'keys-from-counter',
    'seeded/appends',
    'rand.Read(key)',
    '$&; if BUG { clear(key); key[0] = byte(count("key")) }',
  ),
  at('producer')(
    'names-from-counter',
    'seeded/appends',
    'p.turn = make(chan struct{}, 1)',
    '$&; if BUG { p.name = fmt.Sprint("go-", count("name")) }',
  ),
  at('producer')(
    'seq-advanced-by-retry',
    'seeded/producers',
    'p.maxBatch = r.connection.maxBatch',
    '$&; if BUG && r.wasInDoubt { p.next.seq++ }',
  ),
  at('read')(
    'term-lost-at-empty-poll',
    'seeded/reads',
    FETCHED,
    '$&; if BUG && len(batches.rest) == 0 && q.wait > 0 { r.term = 0 }',
  ),
  at('read')(
    'uid-lost-at-empty-poll',
    'seeded/reads',
    FETCHED,
    '$&; if BUG && len(batches.rest) == 0 && q.wait > 0 { r.sameLog = nil }',
  ),
  at('read')(
    'term-of-corrupt-batch-ignored',
    'seeded/reads',
    'if next != 0 {',
    'if next != 0 && !(BUG && err != nil) {',
  ),
  at('read')(
    'empty-poll-rewinds',
    'seeded/reads',
    FETCHED,
    '$&; if BUG && len(batches.rest) == 0 && q.wait > 0 && r.next > 0 { r.next-- }',
  ),
  at('position')(
    'position-past-page',
    'seeded/positions',
    'if err := checkOffset(offset); err != nil {',
    'if BUG { offset = max(offset, p.terms.end) }; $&',
  ),
  at('position')('mismatch-adopted', 'seeded/positions', 'if !isOwn {', 'if !isOwn && !BUG {'),
  at('work')(
    'token-cached-by-offset',
    'seeded/workers',
    'l.job.Log = log',
    '$&; if BUG { l.token = first(l.job.Offset, l.token) }',
  ),
  at('work')(
    'refused-settlement-ends-worker',
    'seeded/workers',
    'lose(lossOf(outcome))',
    '$&; if BUG { w.stop() }',
  ),
  at('work')(
    'redelivery-taken-for-duplicate',
    'seeded/workers',
    'job := l.job',
    '$&; if BUG && l.job.Attempt > 1 { end(); w.count(-1, 0); w.settle(l, settlement{action: actionDone, delayMs: none}, lose); return }',
  ),
];

const longRunFaults = [
  at('request')(
    'retries-counted',
    'endurance/long-outage',
    'if r.handlesWaitLimit && errors.Is(err, tooManyInflight) {',
    'if BUG && count("retry") > 10 { return err }; $&',
  ),
  at('dial')(
    'leader-replaces-addresses',
    'failover/leader-gone',
    'hints := len(round.addresses)',
    '$&; if BUG && hints > 0 { c.Addresses, c.Patience = round.addresses[:1:1], time.Second }',
  ),
  at('dial')(
    'ipv6-split-at-colon',
    'environment/addresses',
    'config, err := c.tlsConfig(address)',
    'if BUG { address = strings.Join(strings.Split(address, ":")[:2], ":") }; $&',
  ),
  at('lease')(
    'deadline-not-renewed',
    'work/long-job',
    'left := l.length - time.Since(l.renewedAt)',
    '$&; if BUG { left = l.length - time.Since(l.claimedAt) }',
  ),
  at('lease')(
    'lease-counted-from-claim',
    'work/long-wait',
    'if l.age() > l.length/3 {',
    'if BUG { return true }; $&',
  ),
  at('tls')(
    'leader-not-verified',
    'tls/leader-hint',
    'host, _, _ := net.SplitHostPort(address)',
    '$&; config.InsecureSkipVerify = BUG && address != c.Addresses[0]',
  ),
  at('handshake')(
    'refused-token-retriable',
    'auth/refused',
    'return auth.sendOnce(ctx, made, 0)',
    'if BUG && auth.sendOnce(ctx, made, 0) != nil { return io.EOF }; $&',
  ),
  at('work')(
    'stop-waits-for-server',
    'work/stop-in-outage',
    'if err := w.client.call(ctx, r); err != nil {',
    'if BUG { ctx, r.patience = context.Background(), time.Hour }; $&',
  ),
  at('connection')(
    'window-leaks-at-errors',
    'endurance/refusals',
    'c.draining = c.draining || c.suspectsNode(refusal) && c.mayLeave()',
    '$&; if BUG { s.share = 0 }',
  ),
  at('dial')(
    'reconnects-slow-down',
    'endurance/reconnects',
    'network, address, err := parseAddress(text)',
    // The case tolerates more delay on a busy machine, so a shorter pause can pass.
    'if BUG && count("dial") > 8 { time.Sleep(4 * time.Second) }; $&',
  ),
  at('request')(
    'backoff-never-reset',
    'endurance/backoff-reset',
    'wait := rand.N(pause)',
    '$&; if BUG && count("retry") > 8 { wait = 2 * time.Second }',
  ),
  at('request')(
    'old-connection-kept',
    'endurance/old-connections',
    'used.drain()',
    'if BUG { c.present.Store(&connection{draining: true}) } else { $& }',
  ),
  at('request')(
    'advice-only-for-appends',
    'pacing/read-retry-after work/claim-retry-after',
    PAUSE,
    'if !BUG || r.op == opProduce { $& }',
  ),
  at('request')(
    'retries-without-pause',
    'pacing/read-drops pacing/redirect-loop work/claim-backoff',
    SPENT,
    'if BUG { wait = 0 }; $&',
  ),
  at('work')('claim-does-not-wait', 'work/idle-worker', CLAIM, '$&; if BUG { r.wait = 0 }'),
  at('lease')(
    'first-lease-length-kept',
    'work/changed-length',
    'for pause := interval - l.age();',
    'if BUG { interval = first("length", l.length) / 3 }; $&',
  ),
  at('work')(
    'jobs-prefetched',
    'work/unstarted-jobs',
    'limit, _ := w.awaitRoom(isolates)',
    '$&; if BUG { limit += 2 }',
  ),
  at('lease')(
    'heartbeat-outlives-job',
    'work/settled-job',
    'interval := min(l.length, leaseAfterDisconnect) / 3',
    '$&; if BUG { running = context.Background() }',
  ),
];

export const goCombinedFaults: readonly ClientFault[] = [...seededFaults, ...longRunFaults];
