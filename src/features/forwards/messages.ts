// The requests that a node sends to a log's leader about its forwards. These ops are private and never arrive
// on a client connection. Every response is a LeaderReport.
import {
  answer,
  bytes,
  layout,
  listOf,
  name,
  oneOf,
  str,
  u32,
  tlv,
  u64,
  u64OrNone,
} from '../../wire/layout.ts';
import type { Field, Values } from '../../wire/layout.ts';
import type {
  ForwardDeadLetterPage,
  ForwardStatus,
  LetterCounts,
} from '../../wire/forwards/described-forwards.ts';
import { LATER_STATISTICS } from '../../wire/forwards/forward-states.ts';
import type { QuotingStatus } from './status/status.ts';

/** `awaited`: the forward that the caller waits for; '' = none. */
export const describeForwardsRequest = layout({ log: name, awaited: str });
export type DescribeRequest = Values<typeof describeForwardsRequest>;

export const Change = {
  /** Creates the position unless it exists. Only the server itself may request this. */
  CREATE: 1,
  /** `offset`: the record that must be next; NONE = any. */
  SKIP: 2,
  DISCARD: 3,
  MOVE: 4,
  MOVE_TO_START: 5,
  MOVE_TO_END: 6,
  NEW_ORIGIN: 7,
  FORGET: 8,
  DISMISS: 9,
} as const;
export type Change = (typeof Change)[keyof typeof Change];

export const changeForwardRequest = layout({
  log: name,
  forward: name,
  change: oneOf<Change>(...Object.values(Change)),
  offset: u64OrNone,
});
export type ChangeRequest = Values<typeof changeForwardRequest>;

export const listLettersRequest = layout({ log: name, forward: name, from: u64, limit: u32 });
export type ListLettersRequest = Values<typeof listLettersRequest>;

export const LetterChange = {
  RETRY_ALL: 1,
  RETRY_NAMED: 2,
  DISCARD_ALL: 3,
  DISCARD_NAMED: 4,
} as const;
export type LetterChange = (typeof LetterChange)[keyof typeof LetterChange];

/** `limit` is the maximum number of dead letters to retry, oldest first. NONE means all. */
export const changeLettersRequest = layout(
  {
    log: name,
    forward: name,
    change: oneOf<LetterChange>(...Object.values(LetterChange)),
    limit: u64OrNone,
    letters: listOf(u64),
  },
  {
    /** RETRY_ALL and DISCARD_ALL leave the dead letters of the records from this offset on. */
    before: tlv(1, true, u64),
  },
);
export type ChangeLettersRequest = Values<typeof changeLettersRequest>;

export interface LeaderReport {
  /** In hex. */
  readonly logUid: string;
  /** All forwards of the log, as committed. */
  readonly forwards: readonly QuotingStatus[];
  /** The position before a change. */
  readonly before?: number;
  /**
   * How long before this request the awaited forward's upstream last confirmed that it has everything sent. 0
   * if it confirmed after the request arrived. Missing if the upstream cannot be queried.
   */
  readonly checkedAgoMs?: number;
  readonly page?: ForwardDeadLetterPage;
  readonly counts?: LetterCounts;
}

/** The wire form of a LeaderReport. Release 0.10 expects the errors that quote the upstream in separate fields. */
interface SentReport extends Omit<LeaderReport, 'forwards'> {
  readonly forwards: readonly ForwardStatus[];
  readonly fullErrors: readonly string[];
  /** The errors that also need permission on other logs. They are not in `fullErrors`. */
  readonly restrictedErrors?: readonly (Pick<QuotingStatus, 'fullError' | 'sources'> | null)[];
}

function sent({ forwards, ...rest }: LeaderReport): SentReport {
  const statuses = forwards.map(({ fullError: _, sources: __, ...status }) => status);
  const fullErrors = forwards.map(({ fullError, sources }) => (sources === undefined ? fullError : ''));
  const restrictedErrors = forwards.map(({ fullError, sources }) =>
    sources ? { fullError, sources } : null,
  );
  return {
    ...rest,
    forwards: statuses,
    fullErrors,
    ...(restrictedErrors.some(Boolean) && { restrictedErrors }),
  };
}

function received({ forwards, fullErrors, restrictedErrors, ...rest }: SentReport): LeaderReport {
  const statuses = forwards.map(
    (status, at): QuotingStatus => ({
      ...LATER_STATISTICS,
      ...status,
      fullError: fullErrors[at]!,
      ...restrictedErrors?.[at],
    }),
  );
  return { ...rest, forwards: statuses };
}

/** As JSON, so that a later build can add fields. */
const report: Field<LeaderReport> = {
  write: (w, value) => bytes.write(w, Buffer.from(JSON.stringify(sent(value)))),
  read: (r, field, sofar) => received(JSON.parse(bytes.read(r, field, sofar).toString()) as SentReport),
};

export const reportResponse = answer({ report });
