// What a node asks a log's leader about its forwards. Both ops are private and never come over a client's
// connection; they need active version 2. Both are answered with a Report.
import { answer, bytes, layout, name, oneOf, str, u64OrNone } from '../wire/layout.ts';
import type { Field, Values } from '../wire/layout.ts';
import type { ForwardStatus } from './control.ts';

/** `awaited`: the forward that the caller waits for; '' = none. */
export const describeForwardsRequest = layout({ log: name, awaited: str });
export type DescribeRequest = Values<typeof describeForwardsRequest>;

export const Change = {
  /** Makes the position unless it exists. Only for the server itself. */
  CREATE: 1,
  /** `offset`: the record that must be next; NONE = any. */
  SKIP: 2,
  DISCARD: 3,
  MOVE: 4,
  MOVE_TO_START: 5,
  MOVE_TO_END: 6,
  NEW_ORIGIN: 7,
  FORGET: 8,
} as const;
export type Change = (typeof Change)[keyof typeof Change];

export const changeForwardRequest = layout({
  log: name,
  forward: name,
  change: oneOf<Change>(...Object.values(Change)),
  offset: u64OrNone,
});
export type ChangeRequest = Values<typeof changeForwardRequest>;

export interface Report {
  /** In hex. */
  readonly logUid: string;
  /** All forwards of the log, as committed. */
  readonly forwards: readonly ForwardStatus[];
  /** The position before a change. */
  readonly before?: number;
}

/** As JSON, so that a later build can add fields. */
const report: Field<Report> = {
  write: (w, value) => bytes.write(w, Buffer.from(JSON.stringify(value))),
  read: (r, field, sofar) => JSON.parse(bytes.read(r, field, sofar).toString()) as Report,
};

export const reportResponse = answer({ report });
