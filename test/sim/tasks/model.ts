// Random task programs, and what their steps and readers must see. This file uses none of the library's code.
//
// Every value names the attempt that produced it, so the model only remembers which attempt stored each step.

/** No check is atomic with the call of a step, so a superseded attempt may miss a checkpoint this recent. */
const UNNOTICED_MS_MAX = 300;
/** An attempt trusts a check of its lease for this long. */
const CANCEL_UNNOTICED_MS_MAX = 100;

/** Returns a list of instructions. Output is ordered within a `branch`, but not between parallel branches. */
export function randomProgram(random, path = 'task', branch = '', depth = 0) {
  const emitsOutsideSteps = random.chance(0.5);
  return Array.from({ length: random.between(depth === 0 ? 2 : 1, 4 - depth) }, (_, i) => {
    const name = `${path}.${i}`;
    const types = ['step', 'step', 'step', 'parallel', ...(emitsOutsideSteps ? ['emit', 'emit'] : [])];
    const type =
      depth === 2 ? 'emit' : random.pick(depth === 0 ? types : ['emit', 'emit', ...types.slice(0, 4)]);
    // The first instruction always runs, because an attempt without steps and emits leaves complete output alone.
    const isOptional = depth === 0 && i > 0 && random.chance(0.2);
    const common = { type, name, isOptional, ignoresErrors: random.chance(0.3) };
    if (type === 'emit') return { ...common, branch, isAwaited: random.chance(0.5) };
    if (type === 'step') {
      const body = randomProgram(random, name, branch, depth + 1);
      return { ...common, body, readsSignal: random.chance(0.3), isSlow: random.chance(0.3) };
    }
    const branches = ['a', 'b'].map((side) => randomProgram(random, name + side, name + side, depth + 1));
    return { ...common, branches };
  });
}

/** Half of the attempts skip an optional instruction, so a retry can take another path. */
export const isExecuted = ({ isOptional }, author) => !isOptional || author % 2 === 0;

/** What a step returns if its stream has ended early because of the signal. */
export const cutOffValue = (name) => ({ text: `part of ${name}` });

/** The Date shows whether a step returns its value decoded from JSON. */
export const stepValue = (name, author) => ({ text: `value of ${name} by ${author}`, date: new Date(0) });

export const outputValue = ({ branch, name }, author) => ({ branch, text: `${name} by ${author}` });

/** Notes the step value that a stored record contains, if any. Like all checks, returns a violation or null. */
export function noteStored(job, recordValue, nowMs) {
  if (recordValue.includes('part of ')) return `cut-off: ${recordValue} was stored`;
  const [, name, author] = /value of (\S+) by (\d+)/.exec(recordValue) ?? [];
  if (name === undefined) return null;
  if (job.steps.has(name)) return `value: ${name} was stored twice`;
  job.steps.set(name, { author: Number(author), storedMs: nowMs });
  return null;
}

export function checkStepStart(job, name, author, nowMs) {
  const stored = job.steps.get(name);
  if (stored === undefined) return null;
  if (stored.author > author && nowMs - stored.storedMs <= UNNOTICED_MS_MAX) return null;
  return `rerun: attempt ${author} ran ${name}, which attempt ${stored.author} had stored`;
}

export function checkCancel({ canceledMs = Infinity }, name, nowMs) {
  if (nowMs - canceledMs <= CANCEL_UNNOTICED_MS_MAX) return null;
  return `cancel: ${name} started ${nowMs - canceledMs} ms after the cancel`;
}

/** Checks an attempt whose only fault is that its handler threw. The retry can begin at once. */
export function checkFailedAttempt(job, running, completed) {
  if (running.size > 0) return `overlap: the attempt ended while ${[...running]} was running`;
  const lost = [...completed].filter((name) => !job.steps.has(name));
  return lost.length === 0 ? null : `overlap: the attempt ended without storing ${lost}`;
}

/**
 * Each attempt that has stored a step has written at most one copy of the output. A retry may read these copies, and
 * the rest of a last page, but no amount that depends on the number of the other attempts.
 */
export function checkReads(job, count) {
  const authors = new Set(Array.from(job.steps.values(), ({ author }) => author));
  const countMax = 1 + authors.size * 4 * (emitsOf(job.program) + 1);
  return count <= countMax
    ? null
    : `cost: an attempt read ${count} output records, and not at most ${countMax}`;
}

function emitsOf(program) {
  const ofOne = ({ type, body, branches }) => (type === 'emit' ? 1 : emitsOf(body ?? branches.flat()));
  return program.reduce((sum, instruction) => sum + ofOne(instruction), 0);
}

/** `keys` maps steps to idempotency keys and back, across restores. */
export function checkIdempotencyKey(keys, job, name, key) {
  const step = `${name} of job ${job.number}`;
  if ((keys.get(step) ?? key) !== key) return `key: ${step} has two idempotency keys`;
  if ((keys.get(key) ?? step) !== step) return `key: ${step} has the idempotency key of ${keys.get(key)}`;
  keys.set(step, key).set(key, step);
  return null;
}

export function checkStepValue(job, name, value) {
  const stored = job.steps.get(name);
  if (stored === undefined) return `value: ${name} returned "${value.text}", which this job has not stored`;
  if (value.text !== stepValue(name, stored.author).text) return `value: ${name} has a second value`;
  return typeof value.date === 'string' ? null : `value: ${name} was not decoded from JSON`;
}

export function checkOutput(job, values) {
  const textOf = (list) =>
    list
      .toSorted((a, b) => Number(a.branch > b.branch) - Number(a.branch < b.branch))
      .map(({ text }) => text)
      .join(', ');
  const [actual, expected] = [values, outputOf(job, job.program, job.finishedBy)].map(textOf);
  return actual === expected ? null : `output: a reader ended with [${actual}] instead of [${expected}]`;
}

/** A step's output comes from the attempt that stored it, and the rest from the attempt that finished the job. */
function outputOf(job, program, author) {
  return program.flatMap((instruction) => {
    const { type, name, body, branches } = instruction;
    if (!isExecuted(instruction, author)) return [];
    if (type === 'emit') return outputValue(instruction, author);
    if (type === 'step') return outputOf(job, body, job.steps.get(name)?.author);
    return branches.flatMap((branch) => outputOf(job, branch, author));
  });
}
