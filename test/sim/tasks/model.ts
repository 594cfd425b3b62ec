// Random task programs, and what their steps and readers must see. This file uses none of the library's code.
//
// Every value names the attempt that produced it, so the model only remembers which attempt stored each step.

/** No check is atomic with the call of a step, so a superseded attempt may miss a checkpoint this recent. */
const UNNOTICED_MS_MAX = 300;

/** Returns a list of instructions. Output is ordered within a `branch`, but not between parallel branches. */
export function randomProgram(random, path = 'task', branch = '', depth = 0) {
  return Array.from({ length: random.between(depth === 0 ? 2 : 1, 4 - depth) }, (_, i) => {
    const name = `${path}.${i}`;
    const type = depth === 2 ? 'emit' : random.pick(['emit', 'emit', 'step', 'step', 'step', 'parallel']);
    const common = { type, name, ignoresErrors: random.chance(0.3) };
    if (type === 'emit') return { ...common, branch, isAwaited: random.chance(0.5) };
    if (type === 'step') return { ...common, body: randomProgram(random, name, branch, depth + 1) };
    const branches = ['a', 'b'].map((side) => randomProgram(random, name + side, name + side, depth + 1));
    return { ...common, branches };
  });
}

/** The Date shows whether a step returns its value decoded from JSON. */
export const stepValue = (name, author) => ({ text: `value of ${name} by ${author}`, date: new Date(0) });

export const outputValue = ({ branch, name }, author) => ({ branch, text: `${name} by ${author}` });

/** Notes the step value that a stored record contains, if any. Like all checks, returns a violation or null. */
export function noteStored(job, recordValue, nowMs) {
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
    if (type === 'emit') return outputValue(instruction, author);
    if (type === 'step') return outputOf(job, body, job.steps.get(name)?.author);
    return branches.flatMap((branch) => outputOf(job, branch, author));
  });
}
