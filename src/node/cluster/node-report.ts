// The wire format of a node's report (inspector.ts). A report is validated on receipt. A malformed report
// counts as no response, and cannot crash the node that requested it.
import { listOf, parseJson, record, type Shape, text } from '../../wire/json-shapes.ts';
import type { NodeReport } from './inspector.ts';

const isNumber: Shape = (value) => typeof value === 'number';
const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

function optional(check: Shape): Shape {
  return (value) => value === undefined || value === null || check(value);
}

function mapOf(check: Shape): Shape {
  return (value) => isObject(value) && Object.values(value).every(check);
}

const numbers = listOf(isNumber);

const isLedLog = record({
  uid: text,
  figures: optional(record({ term: isNumber })),
  voters: numbers,
  learners: numbers,
  behind: listOf(numbers),
  lagging: optional(numbers),
  refusal: optional(text),
});

const isFault = record({
  uid: text,
  replicaId: isNumber,
  kind: text,
  detail: text,
  ranges: listOf(numbers),
});

const isEnd = record({
  uid: text,
  replicaId: isNumber,
  term: isNumber,
  index: isNumber,
  nextOffset: isNumber,
});

const isReport = record({
  logs: listOf(isLedLog),
  silences: optional(mapOf(record({ silentMs: isNumber, patienceMs: optional(isNumber) }))),
  unheardMs: optional(mapOf(optional(isNumber))),
  faults: optional(listOf(isFault)),
  ends: optional(listOf(isEnd)),
  disk: optional(record({ reason: text })),
  diskProblem: optional(text),
  pauseProblem: optional(text),
  notReady: optional(text),
  notes: optional(listOf(text)),
  overdueErasures: optional(listOf(record({ log: text, nodes: listOf(text) }))),
  unreached: optional(mapOf(text)),
  refused: optional(listOf(text)),
  settings: optional(mapOf(optional(isNumber))),
});

export function encodeReport(report: NodeReport): Buffer {
  return Buffer.from(JSON.stringify(report));
}

/** Returns null if the bytes are not a valid report. */
export function decodeReport(bytes: Buffer): NodeReport | null {
  const report = parseJson(bytes);
  return isReport(report) ? (report as NodeReport) : null;
}
