// The ledger of job outcomes, compared with a plain array.
import { suite } from 'uvu';
import * as assert from 'uvu/assert';
import { OutcomeLedger } from '../../../src/replica/modules/groups/outcomes.ts';
import { Reader, Writer } from '../../../src/wire/bytes.ts';
import { JobOutcome, OUTCOME_RANGES_MAX } from '../../../src/wire/groups/job-outcomes.ts';
import { Prng } from '../../support/prng.ts';

const test = suite('groups/outcome-ledger');
const { DONE, DEAD, CANCELED, DISCARDED, LOST, UNKNOWN } = JobOutcome;

function bytesOf(ledger: OutcomeLedger): Buffer {
  const w = new Writer();
  ledger.write(w);
  return Buffer.from(w.view());
}

test('random changes and snapshots give the outcomes and death numbers of a plain array', () => {
  const prng = new Prng(1);
  const model = Array.from({ length: 40 }, () => ({
    outcome: DONE as JobOutcome,
    death: null as number | null,
  }));
  let ledger = new OutcomeLedger();
  for (let step = 0, deaths = 0; step < 3_000; step++) {
    const start = prng.next(36);
    const end = start + prng.next(5);
    const outcome = prng.pick([DONE, DEAD, DEAD, CANCELED, LOST, DISCARDED]);
    if (outcome === DISCARDED) {
      const first = Math.max(0, deaths - prng.next(20));
      ledger.discard(first, first + 3);
      for (const job of model) {
        if (job.death !== null && job.death >= first && job.death < first + 3)
          Object.assign(job, { outcome, death: null });
      }
    } else {
      ledger.record(start, end, outcome, outcome === DEAD ? deaths : 0);
      for (let at = start; at < end; at++) model[at] = { outcome, death: outcome === DEAD ? deaths++ : null };
    }
    if (prng.chance(0.1)) ledger = OutcomeLedger.read(new Reader(bytesOf(ledger)));
    assert.equal(
      model.map((_, at) => ({ outcome: ledger.outcomeOf(at), death: ledger.deathOf(at) })),
      model,
    );
  }
});

test('consecutive jobs with one outcome share a range', () => {
  const [single, many] = [new OutcomeLedger(), new OutcomeLedger()];
  single.record(0, 1, DEAD, 7);
  for (let at = 0; at < 1_000; at++) many.record(at, at + 1, DEAD, 7 + at);
  assert.is(bytesOf(many).length, bytesOf(single).length);
});

test('beyond the limit the lowest jobs become unknown, and never done', () => {
  const ledger = new OutcomeLedger();
  for (let at = 0; at < OUTCOME_RANGES_MAX + 2; at++) ledger.record(2 * at + 1, 2 * at + 2, CANCELED);
  ledger.record(0, 1, LOST);
  const copy = OutcomeLedger.read(new Reader(bytesOf(ledger)));
  assert.equal(
    [0, 1, 2, 3, 4, 5].map((at) => copy.outcomeOf(at)),
    [UNKNOWN, UNKNOWN, UNKNOWN, UNKNOWN, DONE, CANCELED],
  );
});

test('jobs that were finished before the ledger started are unknown, and open ones can still succeed', () => {
  const ledger = OutcomeLedger.startingAt(4, [3, 1]);
  assert.equal(
    [0, 1, 2, 3, 4].map((at) => ledger.outcomeOf(at)),
    [UNKNOWN, DONE, UNKNOWN, DONE, DONE],
  );
});

test.run();
