// What an application gives to the client and gets from it, types only.
// Offsets, sizes and times are whole numbers up to 2^53 − 1. Times are Unix milliseconds; a name that ends in
// Ms is a duration. Byte arrays from the client are views of received memory: copy what you keep for long,
// or a whole network chunk stays in memory.
import type { FeatureFlags } from '../wire/features.ts';
import type { KeyConditions } from './keys.ts';
import type { RecordInput } from '../wire/record.ts';

export type { RecordInput };

/** TLS towards the server. The certificate is always verified; there is no switch to turn that off. */
export interface TlsOptions {
  /**
   * A folder with `ca.pem`, `client.pem` and `client-key.pem`, or with `ca.crt`, `tls.crt` and `tls.key`. The
   * files are read again for each new connection. `ca`, `cert` and `key` take precedence over them.
   */
  dir?: string | undefined;
  /** PEM of the authorities to trust instead of the system's. */
  ca?: string | Buffer | (string | Buffer)[] | undefined;
  /** PEM of a client certificate and its key. */
  cert?: string | Buffer | undefined;
  key?: string | Buffer | undefined;
  /** Name that the certificate must cover, when it is not the host of the address. */
  servername?: string | undefined;
}

export interface ConnectOptions {
  /**
   * `host:port`, `[v6]:port`, `unix:/path/to/socket` or an absolute path of a Unix socket. Of a cluster any number of them, as a
   * list or with commas between them: the first that answers is used, and when its connection ends, the next. All must be of one
   * cluster. Default: the environment's SIDELOG_TO, else `127.0.0.1:8400`. That variable may also hold a
   * bare host, a bare port or a URL; `https://` turns on TLS. Without an address, `token` defaults to SIDELOG_TOKEN, and
   * `tls` to the SIDELOG_TLS* variables that the command takes.
   */
  address?: string | readonly string[] | undefined;
  /** TLS when given; `true` = with the system's authorities. */
  tls?: TlsOptions | true | undefined;
  /** Bearer token; refused without TLS unless the address is loopback or a Unix socket. */
  token?: string | undefined;
  /** Name of the client in `sidelog connections`. Default `sidelog-js`. */
  name?: string | undefined;
  /**
   * 32 hex digits: the cluster that must answer; WRONG_CLUSTER for another. Default: with several addresses the
   * cluster that answers first, with one address any.
   */
  clusterId?: string | undefined;
  /**
   * Saves a hop in a cluster: each `producer` sends straight to the leader of its log, and subscriptions are spread over the
   * followers. Nodes are dialed at their advertised addresses with the same `tls` and `token`, and must grant the same rights;
   * `onState` tells of these connections too. All other requests use `address`, and so do these two while their node is out
   * of reach. Default false.
   */
  direct?: boolean | undefined;
  /** How long the first connect is tried, and how long a request waits for a connection. Default 10,000. */
  connectTimeoutMs?: number | undefined;
  /**
   * How long a request is tried, retries included, before it fails with TIMED_OUT. The default is 40,000, and longer
   * for a read whose response is still arriving. `produce` has its own `timeoutMs`.
   */
  requestTimeoutMs?: number | undefined;
  /** First and longest pause between attempts to connect. Default 25 and 2,000. */
  backoff?: { minMs?: number | undefined; maxMs?: number | undefined } | undefined;
  /** Called when a connection is ready or lost, an attempt failed, or a node goes on refusing. */
  onState?: ((state: ConnectionState) => void) | undefined;
  /**
   * Called once when an append finds a new log under a known name, as after a restart with an empty data
   * directory. Appends that name only the log continue in the new one. All other requests fail with LOG_CHANGED
   * until `client.forget(log)`. Default: a process warning.
   */
  onLogReplaced?: ((log: string) => void) | undefined;
}

export interface CloseOptions {
  /** How long to wait for records that are not stored yet. Default 30,000; without a connection at most connectTimeoutMs. */
  timeoutMs?: number | undefined;
}

/**
 * `address`: the one that this is about. `attempt` counts from the last connection; `retryInMs`: when the next begins.
 * `unserved`: the node has refused a request for over a second because it lacks the leader or the records, and has just done so
 * again. The request goes on waiting, at the next address if there is one. A client with several addresses also reports this
 * event when it leaves a node after a timeout or a disk failure.
 */
export type ConnectionState =
  | { event: 'ready'; address: string; server: ServerInfo }
  | { event: 'lost'; address: string; error: Error }
  | { event: 'unserved'; address: string; error: Error }
  | { event: 'failed'; address: string; error: Error; attempt: number; retryInMs: number };

/** What the server said in HELLO. */
export interface ServerInfo {
  readonly node: string;
  readonly server: string;
  /** Hex. */
  readonly clusterId: string;
  readonly maxFrame: number;
  /** Bytes of a batch, header included. */
  readonly maxBatch: number;
  readonly maxInflight: number;
  readonly idleMs: number;
  readonly features: ServerFeatures;
}

/** What a server may lack. A call that needs it fails there with UNSUPPORTED_FEATURE, and sends nothing. */
export interface ServerFeatures extends Omit<FeatureFlags, 'attempts' | 'tableStart' | 'prevTerm'> {}

export type CompressionName = 'none' | 'gzip' | 'zstd';
export type DurabilityName = 'fsync' | 'interval' | 'memory';

/** The receipt of an acked batch. */
export interface Receipt {
  /** Offset of the batch's first record; NONE (−1) for a duplicate so old that the server forgot its place. */
  readonly baseOffset: number;
  /** Offset after its last record; NONE (−1) likewise. */
  readonly nextOffset: number;
  /** The leader's clock. */
  readonly appendTime: number;
  readonly term: number;
  readonly durability: DurabilityName;
  /** Voters known to hold the batch durably. */
  readonly copies: number;
  /** The batch had been stored before: this was a resend. */
  readonly duplicate: boolean;
}

/** The receipt of one record. */
export interface RecordReceipt extends Receipt {
  /** Offset of this record; NONE (−1) for a forgotten duplicate. */
  readonly offset: number;
}

export interface ProduceOptions {
  /** How long the server waits for the commit. Default 30,000; at most 600,000. */
  timeoutMs?: number | undefined;
  /** The offset that the first record must get; else OFFSET_MISMATCH. */
  expectedOffset?: number | undefined;
  /** The log's fence token; else FENCED. */
  fence?: number | undefined;
  /** Uid (hex) of the log that is meant; else LOG_CHANGED. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
}

export interface AppendOptions extends ProduceOptions {
  /**
   * 1 to 256 bytes. A repeat within the log's window (ten minutes unless set) stores nothing, and resolves with the
   * first receipt and `duplicate`. Other records under the same key are refused with IDEMPOTENCY_KEY_REUSED.
   * Trace headers, such as `traceparent`, are not compared.
   */
  idempotencyKey?: string | Uint8Array | undefined;
  /**
   * Append only if none of these keys has a record at the given offset or later; otherwise reject with KEY_CHANGED.
   * The offset is the `nextOffset` of `fetchKey` or of a receipt, or 0 for a new key. Every key that the records have
   * needs a condition, and the log needs a key index.
   */
  unchangedSince?: KeyConditions | undefined;
  /**
   * Identifies a conditional append, so that a retry resolves with the first receipt and `duplicate`. The client draws a
   * random id for its own retries. Pass one (1 to 2^53 - 1) only if another call or process may repeat the append.
   * Reusing it with other keys or another number of records rejects with IDEMPOTENCY_KEY_REUSED.
   */
  appendId?: number | undefined;
}

export interface ProducerOptions extends ProduceOptions {
  /**
   * Name of an idempotent producer: every record is stored once, also over reconnects and retries.
   * A second one under the same name shuts the first out (PRODUCER_FENCED).
   */
  name?: string | undefined;
  /**
   * Records are stored in the order of their appending without gaps: the first one that cannot be stored ends the producer.
   * With a name this is always so. Without a name only one batch is then in flight at a time. Default false; expectedOffset
   * implies it.
   */
  inOrder?: boolean | undefined;
  /** How long a batch that is not full waits for more records. Default 0: until the end of the turn. */
  lingerMs?: number | undefined;
  /** Bytes after which a batch is full, before compression. Default 262,144; at most the server's max_batch. */
  batchBytes?: number | undefined;
  /** Records after which a batch is full. Default 65,535. */
  batchRecords?: number | undefined;
  /** Default `none`. */
  compression?: CompressionName | undefined;
  /** Batches in flight at once. Default 16; with a name at most the server's window, with inOrder alone 1. */
  maxInFlight?: number | undefined;
  /** With so many bytes not acked yet, `append` returns false. Default 16 MiB. */
  bufferBytes?: number | undefined;
  /** How long a batch is tried, resends included, before it fails. Default 120,000; Infinity = for ever. */
  deliveryTimeoutMs?: number | undefined;
  /** Called for each acked batch, in order. */
  onAck?: ((receipt: Receipt, count: number) => void) | undefined;
  /**
   * Called for each lost batch, unless all its records were sent with `send`. Without onError the next flush or close rejects;
   * if neither is called, the loss becomes an unhandled rejection.
   */
  onError?: ((error: Error) => void) | undefined;
}

/** What the server knows of an idempotent producer when it begins. */
export interface ProducerInfo {
  readonly producerId: number;
  readonly epoch: number;
  /** Number of batches stored under this name so far: a restarted application can continue there. */
  readonly nextSeq: number;
  readonly window: number;
  /** Hex. */
  readonly logUid: string;
}

/** Where a read starts. `time`: the first record of the first batch whose append time is not before it. */
export type ReadFrom = { offset: number } | { time: number } | { position: string } | 'earliest' | 'next';

interface ReadOptions {
  /** Default `earliest`. */
  from?: ReadFrom | undefined;
  /**
   * Answer only from a node that has the log up to this offset. With `nextOffset` of a receipt, a read sees that write. Default:
   * what this client itself wrote with durability fsync.
   */
  after?: number | undefined;
  /**
   * With an offset: the term of the record before it. If a rollback has replaced that record, the read fails with
   * LOG_CHANGED. Default: that record's term, if it is among the records that this client read last from the log.
   */
  prevTerm?: number | undefined;
  /** Uid (hex) of the log that is meant; else LOG_CHANGED. Default: the one this client has seen under the name. */
  logUid?: string | undefined;
  /**
   * Called for a batch that is broken, or compressed in a way that this Node cannot read; the read continues after
   * it. Without onBadBatch the read fails with that error, whose `detail.nextOffset` is where to continue.
   */
  onBadBatch?: ((error: Error, baseOffset: number, nextOffset: number) => void) | undefined;
}

export interface FetchOptions extends ReadOptions {
  /** Wait until so many bytes of batches are there, or maxWaitMs is over. Default 1. */
  minBytes?: number | undefined;
  /** Bytes of batches to get at most; one batch comes in any case. Default 1 MiB. */
  maxBytes?: number | undefined;
  /** How long to wait for minBytes. Default 0; at most 600,000. */
  maxWaitMs?: number | undefined;
  /**
   * By default, a fetch that does not wait and reaches the end of the log includes every record that was acknowledged
   * before the call. `false` accepts stale data, and needs no leader. `true` confirms every fetch, and also that a
   * single node still owns its bucket.
   */
  linearizable?: boolean | undefined;
}

export interface SubscribeOptions extends ReadOptions {
  /** Bytes of batches that may be on their way or wait here. Default 4 MiB. */
  creditBytes?: number | undefined;
}

/** A record as it was read. */
export interface LogRecord {
  readonly offset: number;
  /** null = written without a value (not the same as an empty one). */
  readonly value: Buffer | null;
  /** null = without a key. */
  readonly key: Buffer | null;
  readonly headers: readonly [string, Buffer][];
  /** The leader's clock at the append; never goes down within a log. */
  readonly appendTime: number;
  /** The producer's clock; 0 = unset. */
  readonly clientTime: number;
  /** Term of the leader that took it: `prevTerm` for a read from `offset + 1`. */
  readonly term: number;
  /** Present if compaction has appended this unchanged record again. `clientTime` then has the original's time. */
  readonly copy?: true;
}

export interface FetchResult {
  readonly records: LogRecord[];
  /** Where the read started. */
  readonly startOffset: number;
  /** Where the next read starts. */
  readonly nextOffset: number;
  /** Term of the record before `nextOffset`; undefined if it is unknown. Give it as `prevTerm` with nextOffset. */
  readonly lastTerm: number | undefined;
  readonly logStart: number;
  readonly committedEnd: number;
  /** Hex. */
  readonly logUid: string;
}

export interface LogSettings {
  /** Default fsync. */
  durability?: DurabilityName | undefined;
  /** With durability `interval`: time between syncs, 1–60,000. */
  intervalMs?: number | undefined;
  /** Wished copies: 1, 3 or 5; 0 = the server's default. */
  replication?: 0 | 1 | 3 | 5 | undefined;
  /** Data to keep; 0 = all. */
  retainBytes?: number | undefined;
  /** Time to keep records; 0 = for ever. */
  retainMs?: number | undefined;
  /** Size of a segment file, 1 MiB–1 GiB; 0 = the server's default. */
  segmentBytes?: number | undefined;
  /** Compressions that producers may use. Default none and gzip. */
  compressions?: CompressionName[] | undefined;
  /** Enables `fetchKey` and `unchangedSince`. The log needs the durability fsync, and the compressions `['none']`. */
  keyIndex?: boolean | undefined;
  /**
   * Keeps the latest record of each key beyond `retainMs`, which must be set. It implies `keyIndex`, and cannot be
   * turned off.
   */
  compact?: boolean | undefined;
  /** Appends are refused while the log holds this many bytes. At least 1 MiB. Default 0: no budget. */
  budgetBytes?: number | undefined;
  /** Deletes records once every position, group and forward of the log has passed them. Default false. */
  dropRead?: boolean | undefined;
  /** How long the log remembers idempotency keys: 1 second to 30 days. Default ten minutes. */
  idempotencyWindowMs?: number | undefined;
}

/** The value of every setting of a log. */
export type CurrentLogSettings = { readonly [Name in keyof LogSettings]-?: NonNullable<LogSettings[Name]> };

/** What may be altered later. Left out = as it is. */
export type LogAlteration = Omit<LogSettings, 'durability' | 'intervalMs' | 'segmentBytes'>;

export interface LogDescription {
  readonly log: string;
  /** Hex. */
  readonly logUid: string;
  readonly logStart: number;
  readonly committedEnd: number;
  /** 0 = none. */
  readonly fence: number;
  /** Size of the data as stored. */
  readonly bytes: number;
  /** Of a log in the trash: when it was deleted. */
  readonly created: number;
  readonly term: number;
  /** Node name; '' = none known. */
  readonly leader: string;
  readonly replicas: readonly { readonly node: string; readonly role: 'voter' | 'learner' }[];
  readonly durability: DurabilityName;
  readonly replication: number;
  readonly intervalMs: number;
  readonly retainBytes: number;
  readonly retainMs: number;
  readonly segmentBytes: number;
  readonly compressions: readonly CompressionName[];
  /** Set by `describe` for a topic, whose records are in `NAME.p0`, `NAME.p1` and so on. */
  readonly partitions?: number;
}

export interface PositionEntry {
  readonly name: string;
  readonly offset: number;
  /** When it was changed last. */
  readonly updated: number;
  /**
   * Set for a soft position. The server keeps one in a drop-read log for a reader that it knows, but that has stored
   * no position. `offset` is the oldest record that the log keeps for that reader.
   */
  readonly soft?: true;
  /** Set for a Kafka group on a compacted topic, to which the log's own start and end do not apply. */
  readonly kafka?: {
    readonly logStart: number;
    readonly nextOffset: number;
    /** Whether a tombstone may have expired before the group read it. */
    readonly mayHaveMissedDeletions: boolean;
  };
}

export interface ClusterDescription {
  /** Hex. */
  readonly clusterId: string;
  readonly term: number;
  /** Node name; '' = none known. */
  readonly catalogLeader: string;
  readonly nodes: readonly {
    readonly node: string;
    /** Hex. */
    readonly nodeId: string;
    readonly address: string;
    readonly state: 'alive' | 'suspect' | 'dead' | 'left';
    readonly role: 'voter' | 'learner';
    readonly zone: string;
    readonly version: string;
  }[];
}
