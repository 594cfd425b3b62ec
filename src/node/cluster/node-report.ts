// The wire format of a node's report (inspector.ts). A report is validated on receipt. A malformed report
// counts as no response, and cannot crash the node that requested it.
import type { NodeReport } from './inspector.ts';

type Check = (value: unknown) => boolean;

const isNumber: Check = (value) => typeof value === 'number';
const isText: Check = (value) => typeof value === 'string';
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function optional(check: Check): Check {
  return (value) => value === undefined || value === null || check(value);
}

function listOf(check: Check): Check {
  return (value) => Array.isArray(value) && value.every(check);
}

function mapOf(check: Check): Check {
  return (value) => isObject(value) && Object.values(value).every(check);
}

/** Unknown fields are ignored, so that a newer build can add fields. */
function shape(fields: Readonly<Record<string, Check>>): Check {
  const checks = Object.entries(fields);
  return (value) => isObject(value) && checks.every(([name, check]) => check(value[name]));
}

const numbers = listOf(isNumber);

const isLedLog = shape({
  uid: isText,
  figures: optional(shape({ term: isNumber })),
  voters: numbers,
  learners: numbers,
  behind: listOf(numbers),
  lagging: optional(numbers),
  refusal: optional(isText),
});

const isFault = shape({
  uid: isText,
  replicaId: isNumber,
  kind: isText,
  detail: isText,
  ranges: listOf(numbers),
});

const isEnd = shape({
  uid: isText,
  replicaId: isNumber,
  term: isNumber,
  index: isNumber,
  nextOffset: isNumber,
});

const isReport = shape({
  logs: listOf(isLedLog),
  silences: optional(mapOf(shape({ silentMs: isNumber, patienceMs: optional(isNumber) }))),
  faults: optional(listOf(isFault)),
  ends: optional(listOf(isEnd)),
  disk: optional(shape({ reason: isText })),
  diskProblem: optional(isText),
  notReady: optional(isText),
  notes: optional(listOf(isText)),
  overdueErasures: optional(listOf(shape({ log: isText, nodes: listOf(isText) }))),
  unreached: optional(mapOf(isText)),
  refused: optional(listOf(isText)),
  settings: optional(mapOf(optional(isNumber))),
});

export function encodeReport(report: NodeReport): Buffer {
  return Buffer.from(JSON.stringify(report));
}

/** Returns null if the bytes are not a valid report. */
export function decodeReport(bytes: Buffer): NodeReport | null {
  try {
    const report: unknown = JSON.parse(bytes.toString());
    return isReport(report) ? (report as NodeReport) : null;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    return null;
  }
}
