// What tasks do in every language and mode.
import {
  all,
  atFirst,
  CANCEL_ITSELF,
  ENQUEUE_ITSELF,
  effect,
  emit,
  emitWithoutAwait,
  FAIL,
  inRun,
  open,
  READ_SIGNAL,
  RETURN_DATE,
  race,
  type Scenario,
  SHUT_DOWN,
  SNOOZE,
  STREAM_UNTIL_ABORT,
  sleep,
  step,
  tryCatch,
  tryRethrow,
  waitFor,
} from './language.ts';

/** Ends a step well after its sibling has failed, and after a retry without a wait would have begun. */
const OUTLAST_SIBLING = atFirst(open('started'), waitFor('failed'), sleep(300));
const failBeside = (ending = FAIL) => [step('mail', atFirst(waitFor('started'), open('failed'), ending))];
const DRAFT = step('draft', effect('draft'), emit('a'), emit('b'));

const CARD = step('card', effect('card'), atFirst(FAIL));
const INVOICE = step('invoice', effect('invoice'));

const CALLS: Scenario[] = [
  {
    title: 'a second cancel of a waiting job',
    calls: ['enqueue', 'cancel', 'cancel', 'status'],
    expected: { responses: [true, false, 'canceled'] },
    inPython: { responses: [true, true, 'canceled'] },
  },
  {
    title: 'a second cancel of a delayed job',
    calls: ['enqueueDelayed', 'status', 'cancel', 'cancel', 'status'],
    expected: { responses: ['scheduled', true, false, 'canceled'] },
    inPython: { responses: ['scheduled', true, true, 'canceled'] },
  },
  {
    title: 'a cancel of a finished job',
    calls: ['enqueue', 'work', 'cancel', 'status', 'result'],
    expected: { responses: [false, 'done', 'result'] },
  },
  {
    title: 'an unknown id',
    calls: ['enqueue', 'useUnknownId', 'status', 'cancel', 'result'],
    expected: { responses: [null, false, 'throws'] },
    inPython: { responses: ['throws', 'throws', 'throws'] },
  },
  {
    title: 'a delayed batch',
    calls: ['enqueueDelayedBatch'],
    expected: { responses: [] },
    inPython: { responses: ['throws'] },
  },
  {
    title: 'a task that enqueues itself endlessly ends the run',
    only: 'test mode',
    task: [ENQUEUE_ITSELF],
    expected: { responses: ['throws'] },
  },
];

const VALUES: Scenario[] = [
  {
    title: 'a date as the value of a step',
    task: [step('when', effect('when'), RETURN_DATE)],
    expected: { state: 'done', effects: ['when'] },
    inPython: { state: 'dead' },
  },
  {
    title: 'values that are not awaited are stored in order',
    task: [emitWithoutAwait('a'), step('one', emitWithoutAwait('b')), atFirst(FAIL), emitWithoutAwait('c')],
    expected: { state: 'done', output: ['a', 'b', 'c'] },
  },
];

const RUNNING_STEPS: Scenario[] = [
  ...[FAIL, SNOOZE].map((ending) => ({
    title: `a running step is stored after its sibling has chosen to ${ending[0]}`,
    task: [all([step('charge', OUTLAST_SIBLING, effect('charge'))], failBeside(ending)), effect('end')],
    expected: { state: 'done', effects: ['charge', 'end'] },
  })),
  {
    title: 'a running step may emit and start nested steps after the failure',
    task: [all([step('outer', OUTLAST_SIBLING, emit('a'), step('inner'), effect('outer'))], failBeside())],
    expected: { state: 'done', effects: ['outer'], output: ['a'] },
  },
  {
    title: 'a new step after the failure is refused, and the running steps are still stored',
    task: [
      all(
        [step('charge', OUTLAST_SIBLING, atFirst(waitFor('refused')), effect('charge'))],
        [atFirst(waitFor('failed'), sleep(300), tryRethrow([step('late', effect('late'))], open('refused')))],
        failBeside(),
      ),
    ],
    expected: { state: 'done', effects: ['charge'] },
  },
  {
    title: 'a function that returns does not wait for a step',
    task: [race([step('slow', open('started'), waitFor('end'), effect('slow'))], [waitFor('started')])],
    expected: { state: 'done', effects: [] },
  },
];

const ABORTS: Scenario[] = [
  {
    title: 'a task that returns at its signal runs again',
    only: 'server',
    task: [effect('run'), atFirst(SHUT_DOWN, STREAM_UNTIL_ABORT)],
    expected: { state: 'done', effects: ['run', 'run'] },
  },
  {
    title: 'a canceled job starts no further step, and causes no warning',
    task: [step('think', CANCEL_ITSELF), step('pay', effect('pay'))],
    expected: { state: 'canceled', effects: [], warnings: 0 },
  },
  {
    title: 'a job that is canceled between two steps does not start the second',
    task: [step('think'), CANCEL_ITSELF, sleep(150), step('pay', effect('pay'))],
    expected: { state: 'canceled', effects: [], warnings: 0 },
  },
  {
    title: 'a step that a cancel has cut off throws',
    task: [step('reply', emit('a'), CANCEL_ITSELF, STREAM_UNTIL_ABORT), effect('continued')],
    expected: { state: 'canceled', effects: [], warnings: 0 },
  },
  {
    title: 'a step that a shutdown has cut off runs again',
    only: 'server',
    task: [
      step('reply', effect('reply'), emit('a'), atFirst(SHUT_DOWN, STREAM_UNTIL_ABORT), inRun(2, emit('b'))),
    ],
    expected: { state: 'done', effects: ['reply', 'reply'], output: ['a', 'b'] },
  },
  {
    title: 'a step that uses a signal from outside runs again, even if the task catches its error',
    only: 'server',
    task: [READ_SIGNAL, tryCatch([step('reply', effect('reply'), atFirst(SHUT_DOWN, STREAM_UNTIL_ABORT))])],
    expected: { state: 'done', effects: ['reply', 'reply'] },
  },
];

const FAILED_STEPS: Scenario[] = [
  {
    title: 'a retry replays a caught failure, however often it calls the step',
    task: [
      tryCatch([CARD], INVOICE),
      inRun(2, tryCatch([CARD])),
      step('mail', atFirst(FAIL), inRun(2, FAIL)),
    ],
    expected: { state: 'done', effects: ['card', 'invoice'] },
  },
  {
    title: 'a failure stays stored if the fallback fails',
    task: [tryCatch([CARD], step('invoice', effect('invoice'), atFirst(FAIL)))],
    expected: { state: 'done', effects: ['card', 'invoice', 'invoice'] },
  },
  {
    title: 'a failure stays stored if the task fails after its fallback',
    task: [tryCatch([CARD], INVOICE, atFirst(FAIL))],
    expected: { state: 'done', effects: ['card', 'invoice'] },
  },
  {
    title: 'a failure that no other step follows is not stored',
    task: [tryCatch([CARD]), atFirst(tryCatch([CARD]), FAIL)],
    expected: { state: 'done', effects: ['card', 'card', 'card'] },
  },
  {
    title: 'a success replaces a stored failure',
    task: [tryCatch([CARD], step('pause'), step('card', effect('again'))), atFirst(FAIL)],
    expected: { state: 'done', effects: ['card', 'again'] },
  },
  {
    title: 'a stored failure is voided if the step fails again and the task throws that error',
    task: [tryCatch([CARD], step('pause'), CARD)],
    expected: { state: 'done', effects: ['card', 'card', 'card'] },
  },
  {
    title: 'a task that throws a replayed failure is dead',
    task: [atFirst(tryCatch([CARD], INVOICE), FAIL), effect('retry'), CARD],
    expected: { state: 'dead', effects: ['card', 'invoice', 'retry'] },
  },
  {
    title: 'a failure that is caught inside a step is replayed when that step runs again',
    task: [step('pay', tryCatch([CARD], INVOICE), atFirst(FAIL))],
    expected: { state: 'done', effects: ['card', 'invoice'] },
  },
  {
    title: 'a failure that is rethrown through its enclosing step is voided',
    task: [tryRethrow([step('pay', tryRethrow([CARD], step('release')))], step('report'))],
    expected: { state: 'done', effects: ['card', 'card'] },
  },
  {
    title: 'a step that cleans up before a rethrow lets the failed step run again',
    task: [tryRethrow([step('card', effect('card'), atFirst(FAIL))], step('release', effect('release')))],
    expected: { state: 'done', effects: ['card', 'release', 'card'] },
  },
  {
    title: 'the name of a failed step can be used again, and its nested step does not run twice',
    task: [
      tryCatch(
        [step('pay', step('quote', effect('quote'), emit('a')), FAIL)],
        step('pay', step('quote', effect('quote'), emit('a')), effect('pay')),
      ),
      step('mail', atFirst(FAIL)),
    ],
    expected: { state: 'done', effects: ['quote', 'pay'], output: ['a'] },
  },
  {
    title: 'a step that is tried again waits for its nested step that is still running',
    task: [
      tryCatch(
        [step('pay', all([step('charge', OUTLAST_SIBLING, effect('charge'))], failBeside()))],
        step('pay', step('charge', effect('charge')), effect('pay')),
      ),
    ],
    expected: { state: 'done', effects: ['charge', 'pay'] },
  },
  {
    title: 'the name of a stored step cannot be used again',
    task: [step('pay', effect('pay')), step('pay', effect('pay'))],
    expected: { state: 'dead', effects: ['pay'] },
  },
];

const OUTPUT: Scenario[] = [
  {
    title: 'a retry keeps complete output',
    task: [DRAFT, atFirst(SNOOZE), step('more', step('inner', emit('c'))), inRun(2, FAIL), emit('d')],
    expected: { effects: ['draft'], output: ['a', 'b', 'c', 'd'], events: ['a', 'b', 'c', 'd'] },
  },
  {
    title: 'a retry resets output that has a value from outside the steps',
    task: [emit('x'), DRAFT, atFirst(FAIL)],
    expected: { output: ['x', 'a', 'b'], events: ['x', 'a', 'b', 'reset', 'x', 'a', 'b'] },
  },
  {
    title: 'a retry resets the output of a failed step, and the next retry keeps the repaired output',
    task: [DRAFT, step('more', emit('c'), atFirst(FAIL)), inRun(2, FAIL)],
    expected: { output: ['a', 'b', 'c'], events: ['a', 'b', 'c', 'reset', 'a', 'b', 'c'] },
  },
  {
    title: 'a retry that emits before a kept step writes the output again in its own order',
    task: [DRAFT, inRun(2, emit('x')), step('more', emit('c')), atFirst(FAIL)],
    expected: { effects: ['draft'], output: ['a', 'b', 'x', 'c'] },
  },
  {
    title: 'a retry that skips a stored step drops its output',
    task: [atFirst(DRAFT), step('more', emit('c')), atFirst(FAIL)],
    expected: { output: ['c'] },
  },
  {
    title: 'a stored step that is replayed inside another step appears once',
    task: [atFirst(DRAFT, FAIL), step('outer', DRAFT), inRun(2, FAIL)],
    expected: { effects: ['draft'], output: ['a', 'b'] },
  },
  {
    title: 'a retry without a step or emit removes partial output',
    task: [atFirst(emit('a'), FAIL)],
    expected: { state: 'done', output: [], events: ['a', 'reset'] },
  },
  {
    title: 'a retry without a step or emit keeps complete output',
    task: [atFirst(DRAFT, FAIL)],
    expected: { state: 'done', output: ['a', 'b'], events: ['a', 'b'] },
  },
];

export const SCENARIOS = [...CALLS, ...VALUES, ...RUNNING_STEPS, ...ABORTS, ...FAILED_STEPS, ...OUTPUT];
