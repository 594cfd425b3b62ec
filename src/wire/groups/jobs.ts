// The wire format for inspecting a group and managing individual jobs. A job is a record as one group sees
// it, and is identified by its offset. The log's leader handles all of these requests.
import type { GroupControls } from './group-settings.ts';
import { controlFields, DEFAULT_CONTROLS, labels } from './group-settings.ts';
import type { GroupInfo } from './groups.ts';
import { groupInfoFields, RowState } from './groups.ts';
import { JobOutcome } from './job-outcomes.ts';
import {
  type FairnessInfo,
  fairnessInfo,
  LANES_SHOWN_MAX,
  type LaneInfo,
  laneInfo,
  NO_FAIRNESS,
} from './lanes.ts';
import type { Layout, Values } from '../layout.ts';
import { answer, checked, id16, layout, list, listOf, name, oneOf, str, struct, tlv } from '../layout.ts';
import { u16, u32, u64, u64OrNone } from '../layout.ts';
import { logUidTlv } from '../messages.ts';

/** The maximum number of workers that INSPECT_GROUPS returns for a group. */
export const WORKERS_SHOWN_MAX = 50;
/** The default and maximum page size of LIST_JOBS. */
export const JOBS_LISTED_DEFAULT = 100;
export const JOBS_LISTED_MAX = 1_000;
/** The per-group limit on jobs that are canceled before the group has read them. */
export const OUT_OF_TURN_MAX = 10_000;
/** The per-group limit on dead letters handled out of order. A snapshot stores them in a list with a u16 count. */
export const LETTERS_OUT_OF_TURN_MAX = 65_000;

// INSPECT_GROUPS

export type WorkerInfo = Values<typeof workerInfo>;
const workerInfo = struct({
  /**
   * The name that the worker gave, or "" if it gave none. All claims without a name or a connection share one
   * entry.
   */
  name: str,
  /** The worker's authenticated identity. */
  identity: str,
  held: u32,
  waitingClaims: u32,
  /** The time since the worker's last claim or extension, or 0 while it has a waiting claim. */
  silentMs: u32,
});

/** The fields of a group that travel in TLVs. A missing field has its default. */
interface GroupTlvFields extends Partial<FairnessInfo> {
  resultsMs?: number;
  /** The lanes with the most jobs, largest first. Only for a named group, and a client with `consume`. */
  lanes?: LaneInfo[];
}

/** `GroupInfo` plus the fields that only INSPECT_GROUPS returns. */
export type GroupDetails = Values<typeof groupDetails> & GroupTlvFields;
const groupDetails = struct({
  ...groupInfoFields,
  ...controlFields,
  /** Totals since the group was created. */
  snoozed: u64,
  canceled: u64,
  discarded: u64,
  /** Dead letters that were neither retried nor discarded. */
  deadWaiting: u64,
  /** The age of the oldest record that has had no attempt, or 0 if there is none. */
  waitMs: u64,
  /**
   * How long the group has had claimable records but no worker. It is 0 otherwise, and while the group is
   * paused.
   */
  unattendedMs: u64,
  /** The number of workers that hold a record, wait for one, or made a request recently. */
  workerCount: u32,
  /** `workers` and `labels` are empty unless the request names the group. */
  workers: list(workerInfo),
  labels,
});

const inspection = answer(
  { logUid: id16, groups: list(groupDetails) },
  {
    resultsMs: tlv(0x10, false, listOf(u32)),
    fairness: tlv(0x11, false, list(fairnessInfo)),
    lanes: tlv(0x12, false, list(laneInfo)),
  },
);

/** The request is `describeGroupsRequest`. A TLV is omitted if it would hold only defaults. */
export const inspectGroupsResponse: Layout<{ logUid: Buffer; groups: GroupDetails[] }> = {
  write(w, { logUid, groups }, grease) {
    const all = groups.map(({ resultsMs = 0 }) => resultsMs);
    const resultsMs = all.some((ms) => ms > 0) ? all : undefined;
    const fairness = groups.some(hasFairness) ? groups.map(detailsOf) : undefined;
    const shown = groups.length === 1 ? groups[0]!.lanes : undefined;
    const lanes = shown?.length ? shown.slice(0, LANES_SHOWN_MAX) : undefined;
    inspection.write(w, { logUid, groups, resultsMs, fairness, lanes }, grease);
  },
  read(r) {
    const { logUid, groups, resultsMs, fairness, lanes } = inspection.read(r);
    const complete = groups.map((group, at) => ({
      ...group,
      ...(resultsMs && { resultsMs: resultsMs[at] ?? 0 }),
      ...fairness?.[at],
      ...(lanes && { lanes }),
    }));
    return { logUid, groups: complete };
  },
};

function hasFairness({ fair, maxHeldPerKey, laneCount, readAheadPause }: GroupDetails): boolean {
  return Boolean(fair || maxHeldPerKey || laneCount || readAheadPause);
}

/** Resets the fields that must not be sent to a client without FEATURE.fair. */
export function withoutFairness(group: GroupDetails): GroupDetails {
  return { ...group, ...NO_FAIRNESS, lanes: [] };
}

/** Fills in the fields that are missing when the group's leader supports only DESCRIBE_GROUPS. */
export function detailsOf(info: GroupInfo): Required<GroupDetails> {
  const controls: GroupControls = DEFAULT_CONTROLS;
  return {
    ...controls,
    resultsMs: 0,
    ...NO_FAIRNESS,
    lanes: [],
    snoozed: 0,
    canceled: 0,
    discarded: 0,
    deadWaiting: Math.max(0, info.dead - info.retried),
    waitMs: 0,
    unattendedMs: 0,
    workerCount: 0,
    workers: [],
    labels: {},
    ...info,
  };
}

// LIST_JOBS, DESCRIBE_JOB

export const JobState = {
  ...RowState,
  /** The job's dead letter is waiting to be retried or discarded. */
  DEAD: 5,
  /** The group has not read the record yet. */
  NOT_REACHED: 6,
  /** Done, canceled, discarded or lost, or older than the group. JOB_STATUS tells which. */
  FINISHED: 7,
} as const;
export type JobState = (typeof JobState)[keyof typeof JobState];

/** The outcome that follows from the state alone. */
export function outcomeOfState(state: JobState): JobOutcome {
  if (state === JobState.DEAD) return JobOutcome.DEAD;
  return state === JobState.FINISHED ? JobOutcome.UNKNOWN : JobOutcome.NONE;
}

export const jobFields = {
  offset: u64,
  state: oneOf(...Object.values(JobState)),
  attempts: u16,
  /** The time until the job's lease or delay ends. */
  leftMs: u32,
  /** The number of open records with the same key that wait for this one. */
  blocks: u32,
  /** For HELD: the worker's name, or else its identity. Empty if unknown. */
  worker: str,
  /** When the job was claimed (HELD), is due (DELAYED) or died (DEAD), in Unix ms. 0 if unknown. */
  time: u64,
  /** The job's offset in the dead-letter log if it is DEAD or was retried from there. Otherwise NONE. */
  letterOffset: u64OrNone,
  /** For DEAD: a sentence that says why the job was dead-lettered. */
  reason: str,
  /** The error of the last attempt. */
  error: str,
};

export type JobInfo = Values<typeof jobInfo>;
export const jobInfo = struct(jobFields);

/** Jobs are listed in offset order, except that dead jobs are listed in the order in which they died. */
export const listJobsRequest = layout(
  {
    log: name,
    group: name,
    state: oneOf(JobState.WAITING, JobState.HELD, JobState.DELAYED, JobState.DYING, JobState.DEAD),
    /** 0 for the first page, or the `next` of an earlier response. */
    from: u64,
    /** 0 = `JOBS_LISTED_DEFAULT`. */
    limit: checked(u16, (limit) => {
      if (limit <= JOBS_LISTED_MAX) return null;
      return { message: `at most ${JOBS_LISTED_MAX} jobs are listed at once`, limit: JOBS_LISTED_MAX };
    }),
  },
  { logUid: logUidTlv },
);

export type ListJobsResponse = Values<typeof listJobsResponse>;
/** A page may be short or empty even if more jobs follow. The list ends only when `next` is NONE. */
export const listJobsResponse = answer({ jobs: list(jobInfo), next: u64OrNone });

export const oneJob = {
  log: name,
  group: name,
  offset: u64,
  /** The value that LIST_JOBS returned for a dead job, which saves the server a search. NONE if unknown. */
  letterOffset: u64OrNone,
};

export const describeJobRequest = layout(oneJob, { logUid: logUidTlv });
export const describeJobResponse = answer({ job: jobInfo });

// CHANGE_JOB, DISCARD_DEAD, PURGE_GROUP

export const JobAction = {
  /** Ends the job's delay. */
  RUN: 1,
  /**
   * The job is not handed out again. A running job keeps blocking its key until it is settled or its lease
   * expires.
   */
  CANCEL: 2,
  /** Requeues the job's dead letter with a fresh set of attempts. */
  RETRY: 3,
  /** Discards the job's dead letter, which stays in the dead-letter log. */
  DISCARD: 4,
} as const;
export type JobAction = (typeof JobAction)[keyof typeof JobAction];

/** The response is `emptyResponse`, or WRONG_STATE if the job's state does not allow the action. */
export const changeJobRequest = layout(
  { ...oneJob, action: oneOf(...Object.values(JobAction)) },
  { logUid: logUidTlv },
);

/** The request is `retryDeadRequest`, and `left` means the same as in `retryDeadResponse`. */
export const discardDeadResponse = answer({ discarded: u32, left: u64 });

/** Cancels every job that is not dying or dead, and so moves the group to the end of the log. */
export const purgeGroupRequest = layout(
  { log: name, group: name },
  {
    logUid: logUidTlv,
    /** Private: only the jobs below this offset are canceled. */
    before: tlv(0x70, true, u64),
  },
);
export const purgeGroupResponse = answer({ canceled: u64 });
