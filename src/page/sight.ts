// What the server tells the page, as the events of /events (http/live.ts). It is no interface for other programs: page and
// server are built together.

/** Observations since the start: how many, their sum in milliseconds, and how many took more than 100 ms. */
export type Timing = readonly [count: number, sumMs: number, slow: number];

export interface NodeSight {
  readonly node: string;
  readonly address: string;
  readonly state: string;
  readonly role: string;
  /** Null = it was not heard. */
  readonly leads: number | null;
  readonly freeBytes: number | null;
  readonly problem?: string;
  readonly remedy?: string;
  readonly note?: string;
}

export interface LogSight {
  readonly name: string;
  /** '' = none. */
  readonly leader: string;
  readonly copies: number;
  readonly copiesWished: number;
  readonly problem?: string;
  readonly remedy?: string;
  readonly note?: string;
  /** Missing while neither this node nor a leader knows them. */
  readonly figures?: { readonly logStart: number; readonly committedEnd: number; readonly bytes: number } | undefined;
}

export interface Sight {
  readonly status: {
    readonly node: string;
    readonly version: string;
    readonly uptimeSeconds: number;
    readonly notReady: string | null;
    readonly notes?: readonly string[] | undefined;
    readonly storageReason: string;
    readonly clockSuspect: boolean;
    readonly stopped: readonly { readonly log: string; readonly reason: string }[];
    readonly readers: readonly { readonly log: string; readonly position: string; readonly offset: number; readonly lag: number }[];
  };
  /** The verdict of the cluster; missing on a single node. */
  readonly isWell?: boolean | undefined;
  readonly catalogLeader: string | undefined;
  readonly nodes: readonly NodeSight[];
  /** Those with a problem first; `logCount` says how many there are in all. */
  readonly logs: readonly LogSight[];
  readonly logCount: number;
  readonly fsync: Timing;
  readonly loop: Timing;
}

/** Key, value and headers are cut, and made text. */
export type RecordSight = readonly [offset: number, appendTimeMs: number, key: string, value: string, headers: string];

/** `records`: the newest of the log that was asked for, newest first; or why they are not shown. */
export type PageEvent = Sight | { readonly records: readonly RecordSight[] | string };
