// Looking into a group, and handling its jobs one by one. A job is a record as one
// group sees it, and is named by its offset. All of these requests are answered by the log's leader.
import type { GroupControls } from './group-settings.ts';
import { controlFields, DEFAULT_CONTROLS, labels } from './group-settings.ts';
import type { GroupInfo } from './groups.ts';
import { groupInfoFields, RowState } from './groups.ts';
import type { Values } from './layout.ts';
import { answer, checked, id16, layout, list, name, oneOf, str, struct } from './layout.ts';
import { u16, u32, u64, u64OrNone } from './layout.ts';
import { logUidTlv } from './messages.ts';

/** Workers that INSPECT_GROUPS shows of a group. */
export const WORKERS_SHOWN_MAX = 50;
/** Jobs of one LIST_JOBS. */
export const JOBS_LISTED_DEFAULT = 100;
export const JOBS_LISTED_MAX = 1_000;
/** Of each group: dead letters that were handled out of turn; and jobs canceled before it has reached them. */
export const OUT_OF_TURN_MAX = 10_000;

// INSPECT_GROUPS

export type WorkerInfo = Values<typeof workerInfo>;
const workerInfo = struct({
  /** As it calls itself; "" = it has not said. All claims without a name or a connection are one entry. */
  name: str,
  /** Who it has proved to be. */
  identity: str,
  held: u32,
  waitingClaims: u32,
  /** Since it last claimed or extended; 0 while a claim waits. */
  silentMs: u32,
});

/** `GroupInfo` with all that came later. */
export type GroupDetails = Values<typeof groupDetails>;
const groupDetails = struct({
  ...groupInfoFields,
  ...controlFields,
  /** Totals since the group was created. */
  snoozed: u64,
  canceled: u64,
  discarded: u64,
  /** Dead letters that were neither retried nor discarded. */
  deadWaiting: u64,
  /** Since the oldest record that has had no attempt was appended; 0 without one. */
  waitMs: u64,
  /** For how long records could have been claimed while the group had no worker; 0 = not so, or paused. */
  unattendedMs: u64,
  /** Those that hold a record, wait for one, or have asked lately. */
  workerCount: u32,
  /** This and the next are empty unless the request names the group. */
  workers: list(workerInfo),
  labels,
});

/** The request is `describeGroupsRequest`. */
export const inspectGroupsResponse = answer({ logUid: id16, groups: list(groupDetails) });

/** What can be said of a group whose leader knows only DESCRIBE_GROUPS. */
export function detailsOf(info: GroupInfo): GroupDetails {
  const controls: GroupControls = DEFAULT_CONTROLS;
  return {
    ...controls,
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
  /** Its dead letter waits to be retried or discarded. */
  DEAD: 5,
  /** The group has not looked at it yet. */
  NOT_REACHED: 6,
  /** Done, canceled, discarded or lost, or older than the group. The group does not remember which. */
  FINISHED: 7,
} as const;
export type JobState = (typeof JobState)[keyof typeof JobState];

export type JobInfo = Values<typeof jobInfo>;
export const jobInfo = struct({
  offset: u64,
  state: oneOf(...Object.values(JobState)),
  attempts: u16,
  /** Until its lease or delay ends. */
  leftMs: u32,
  /** Open records of its key that wait for it. */
  blocks: u32,
  /** HELD: the name of its worker, or else its identity; "" = not known. */
  worker: str,
  /** Unix ms; 0 = not known. HELD: when it was claimed. DELAYED: when it is due. DEAD: when it died. */
  time: u64,
  /** Where the dead-letter log has it, if it is DEAD or has come back from there; else NONE. */
  letterOffset: u64OrNone,
  /** DEAD: why it was given up, as a sentence. */
  reason: str,
  /** Of its last attempt. */
  error: str,
});

/** Answered with the lowest offsets first; dead ones in the order in which they died. */
export const listJobsRequest = layout(
  {
    log: name,
    group: name,
    state: oneOf(JobState.WAITING, JobState.HELD, JobState.DELAYED, JobState.DYING, JobState.DEAD),
    /** 0, or the `next` of an earlier answer. */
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
/** It may have fewer than `limit`, or none, though more follow. Only `next` NONE says that the list is over. */
export const listJobsResponse = answer({ jobs: list(jobInfo), next: u64OrNone });

const oneJob = {
  log: name,
  group: name,
  offset: u64,
  /** As LIST_JOBS gave it for a dead job, which spares a search. NONE = not known. */
  letterOffset: u64OrNone,
};

export const describeJobRequest = layout(oneJob, { logUid: logUidTlv });
export const describeJobResponse = answer({ job: jobInfo });

// CHANGE_JOB, DISCARD_DEAD, PURGE_GROUP

export const JobAction = {
  /** Ends its delay. */
  RUN: 1,
  /** It is not handed out any more. One in work keeps its key until it is settled or its lease ends. */
  CANCEL: 2,
  /** Brings its dead letter back, with new attempts. */
  RETRY: 3,
  /** Its dead letter waits no more, and stays in its log. */
  DISCARD: 4,
} as const;
export type JobAction = (typeof JobAction)[keyof typeof JobAction];

/** Answered with `emptyResponse`, or with WRONG_STATE if the job's state does not allow it. */
export const changeJobRequest = layout(
  { ...oneJob, action: oneOf(...Object.values(JobAction)) },
  { logUid: logUidTlv },
);

export type DiscardDeadResponse = Values<typeof discardDeadResponse>;
/** The request is `retryDeadRequest`, and `left` is as in its answer. */
export const discardDeadResponse = answer({ discarded: u32, left: u64 });

/** Cancels every job that is not dying or dead, and so moves the group to the end of the log. */
export const purgeGroupRequest = layout({ log: name, group: name }, { logUid: logUidTlv });
export const purgeGroupResponse = answer({ canceled: u64 });
