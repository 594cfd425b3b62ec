// The settings of a log and its file `log.json`: defaults, checks, and how they are stored. Reading and writing the
// file is done elsewhere (node/logs/files.ts).
//
// Invariant: a file that decodes has a valid checksum and settings that a CREATE_LOG could have made. Anything else is
// an error value for the caller, who must never delete a log because of it.
import { crc32 } from '../wire/checksum.ts';
import { parseJson } from '../wire/json-shapes.ts';
import { changedDeclaration, isDeclaredTopic, UNDECLARED } from './declared-topic.ts';
import type { DeclaredChange, DeclaredTopic } from './declared-topic.ts';
import { faultOfInterval, faultOfReplication, faultOfSegmentBytes } from '../wire/log-rules.ts';
import { COMPRESSIONS_DEFAULT, Durability } from '../wire/ops.ts';
import { partitionName, type TopicFields } from '../wire/partitions.ts';

export const SEGMENT_BYTES_DEFAULT = 64 * 1024 * 1024;

/** Bit n = compression n of the batch attributes: none, gzip, zstd. */
const COMPRESSIONS_KNOWN = 0b111;

/** A segment gets no more entries after this time, whatever the retention. */
const SEGMENT_AGE_MS_MAX = 7 * 24 * 3600 * 1000;

export interface LogSettings extends TopicFields {
  durability: Durability;
  /** Milliseconds between syncs with durability `interval`, else 0. */
  intervalMs: number;
  /** The number of voters that was asked for: 1, 3 or 5. 0 = the default of the cluster. Always 1 without fsync. */
  replication: number;
  /** Bytes of data to keep; 0 = all. */
  retainBytes: number;
  /** Milliseconds to keep records; 0 = for ever. */
  retainMs: number;
  segmentBytes: number;
  /** Mask of accepted compressions (bit n = compression n), never 0. */
  compressions: number;
  declared?: DeclaredTopic | undefined;
}

/** What DESCRIBE_LOG says besides the settings. */
export interface LogFigures {
  readonly logStart: number;
  readonly committedEnd: number;
  readonly fence: number;
  readonly bytes: number;
  readonly term: number;
}

/** A replica of a log and its node (32 hex digits). */
export interface GroupMember {
  readonly replicaId: number;
  readonly nodeId: string;
}

export interface LogDescriptor {
  /** 32 hex digits. */
  readonly uid: string;
  readonly name: string;
  readonly createdMs: number;
  readonly replicaId: number;
  /** The first voters of the group, if this replica is not the only one; empty when it joins an existing group. */
  readonly voters?: readonly GroupMember[] | undefined;
  readonly settings: LogSettings;
  /** Set once DELETE_LOG was accepted: the log is in the trash. */
  readonly deletedMs?: number | undefined;
  /** How long the trash keeps it, as set when it was deleted. */
  readonly trashKeepMs?: number | undefined;
  /** As it was at the deletion. */
  readonly figures?: LogFigures | undefined;
  /** Of a log brought back from the trash: the log_uid that its segments may still name. */
  readonly formerUid?: string | undefined;
  /** The log_uid that its last undelete gave it. A recovery or a backup's restore gives it another one. */
  readonly undeletedAs?: string | undefined;
  /** Set with `formerUid` by a restore, a recovery or a takeover, unless an earlier undelete has removed the expiry. */
  readonly keepsExpiry?: true | undefined;
  /** Set before the log's first cron is stored, so that the node opens the log at startup. Never cleared. */
  readonly hasCrons?: true | undefined;
  /** Set within a second after this replica has seen that the log is compacted. Never cleared. */
  readonly isCompacted?: true | undefined;
  /** Set on the source and the dead-letter log of a forward to a compacted log in this cluster. Never cleared. */
  readonly feedsCompacted?: true | undefined;
  /** A recovery continues the log from this replica, so the trash must keep it even if its room is needed. */
  readonly isRecoverySource?: true | undefined;
}

/** Whether the log's expiry as a stream still applies. Up to release 0.10, every new log_uid removed it. */
export function keepsExpiry(descriptor: LogDescriptor): boolean {
  return descriptor.formerUid === undefined || descriptor.keepsExpiry === true;
}

/** Whether the log's current log_uid comes from an undelete. A cluster's recovery also passes through the trash. */
export function isUndelete(descriptor: LogDescriptor): boolean {
  return descriptor.undeletedAs === descriptor.uid && !keepsExpiry(descriptor);
}

/** Returns the descriptor of a log that continues under a new log_uid without having been deleted. */
export function successorOf(descriptor: LogDescriptor, uid: string): LogDescriptor {
  return { ...descriptor, uid, formerUid: descriptor.uid, ...(keepsExpiry(descriptor) && { keepsExpiry: true }) };
}

/** What is wrong with settings that were asked for: the field's name in the protocol, and its limit if it has one. */
export interface SettingsFault {
  readonly field: string;
  readonly message: string;
  readonly limit?: number;
}

/** Settings as CREATE_LOG names them: zeros mean the default. */
export interface SettingsWish extends Omit<LogSettings, 'durability' | 'declared' | keyof TopicFields> {
  durability: number;
}

/** Applies defaults and checks; a fault names the field as docs/protocol.md does. */
export function settingsFromWish(wish: SettingsWish, segmentBytesDefault: number): LogSettings | SettingsFault {
  if (wish.durability !== 1 && wish.durability !== 2 && wish.durability !== 3) {
    return { field: 'durability', message: 'durability is 1 (fsync), 2 (interval) or 3 (memory)' };
  }
  const replicationFault = faultOfReplication(wish.replication, wish.durability);
  if (replicationFault !== null) return { field: 'replication', ...replicationFault };
  const intervalFault = faultOfInterval(wish.intervalMs, wish.durability);
  if (intervalFault !== null) return { field: 'interval_ms', ...intervalFault };
  const segmentBytes = wish.segmentBytes === 0 ? segmentBytesDefault : wish.segmentBytes;
  const segmentFault = faultOfSegmentBytes(segmentBytes);
  if (segmentFault !== null) return { field: 'segment_bytes', ...segmentFault };
  const compressions = wish.compressions === 0 ? COMPRESSIONS_DEFAULT : wish.compressions;
  if ((compressions & ~COMPRESSIONS_KNOWN) !== 0) {
    return { field: 'compressions', message: 'compressions is a mask of bits 0 (none), 1 (gzip), 2 (zstd)' };
  }
  return {
    durability: wish.durability,
    intervalMs: wish.durability === Durability.INTERVAL ? wish.intervalMs : 0,
    replication: wish.durability === Durability.FSYNC ? wish.replication : 1,
    retainBytes: wish.retainBytes,
    retainMs: wish.retainMs,
    segmentBytes,
    compressions,
  };
}

/** The number of voters in force: a node that is alone gives every log one. */
export function replicationOf({ replication }: LogSettings): number {
  return replication === 0 ? 1 : replication;
}

/** What ALTER_LOG wishes for: -1 (NONE), and 0 for the last two, leave a value as it is, a default too. */
export interface SettingsChange extends Pick<LogSettings, 'retainBytes' | 'retainMs' | 'replication' | 'compressions'> {
  readonly declared?: DeclaredChange | undefined;
  /** Raises a head's count. The change is refused if the count is neither `from` nor `to`. */
  readonly partitions?: { readonly from: number; readonly to: number } | undefined;
  /** Makes a plain log a topic with this series and one partition. A head stays as it is. */
  readonly series?: string | undefined;
}

export const NO_CHANGE: SettingsChange = { retainBytes: -1, retainMs: -1, replication: 0, compressions: 0 };

export function alteredSettings(settings: LogSettings, wish: SettingsChange): LogSettings | SettingsFault {
  const altered = {
    ...settings,
    retainBytes: wish.retainBytes === -1 ? settings.retainBytes : wish.retainBytes,
    retainMs: wish.retainMs === -1 ? settings.retainMs : wish.retainMs,
    replication: wish.replication === 0 ? settings.replication : wish.replication,
    compressions: wish.compressions === 0 ? settings.compressions : wish.compressions,
  };
  const checked = settingsFromWish(altered, settings.segmentBytes);
  if (isFault(checked)) return checked;
  if (wish.declared !== undefined) checked.declared = changedDeclaration(settings.declared ?? UNDECLARED, wish.declared);
  else if (settings.declared !== undefined) checked.declared = settings.declared;
  const topic = topicFieldsOf(settings);
  if (wish.series !== undefined && topic.partitionCount === undefined) {
    return { ...checked, series: wish.series, partitionCount: 1, isGrown: true };
  }
  if (wish.partitions === undefined) return { ...checked, ...topic };
  const { from, to } = wish.partitions;
  if (topic.partitionCount === from || topic.partitionCount === to) return { ...checked, ...topic, partitionCount: to };
  return { field: 'partitions', message: `another request has given the topic ${topic.partitionCount} partitions` };
}

/** Returns only the fields that are set, so that the stored settings of a plain log have none of them. */
export function topicFieldsOf({ series, partitionCount, partition, isGrown }: TopicFields): TopicFields {
  if (series === undefined) return {};
  if (partitionCount === undefined) return { series, partition };
  return { series, partitionCount, ...(isGrown && { isGrown }) };
}

/** Returns the settings without those that tie a log to a topic. */
export function plainSettings(settings: LogSettings): LogSettings {
  const { series, partitionCount, partition, declared, isGrown, ...plain } = settings;
  return plain;
}

/** Returns a grown log as its topic's partition 0. */
export function asFirstPartition<Log extends Pick<LogDescriptor, 'name' | 'settings'>>(log: Log): Log {
  const settings = { ...plainSettings(log.settings), series: log.settings.series, partition: 0 };
  return { ...log, name: partitionName(log.name, 0), settings };
}

export function isFault(value: LogSettings | SettingsFault): value is SettingsFault {
  return 'field' in value;
}

/** The age at which a segment is completed: half the retention, so that records go after at most 1.5 times that. */
export function segmentAgeMsMax(settings: LogSettings): number {
  if (settings.retainMs === 0) return SEGMENT_AGE_MS_MAX;
  return Math.min(SEGMENT_AGE_MS_MAX, Math.max(1, Math.floor(settings.retainMs / 2)));
}

const FORMAT = 1;

/**
 * `log.json`: one line of JSON, and a line with its CRC-32. The first versions stored a default replication as 1, so a
 * log with fsync has `oneCopy` if 1 was asked for.
 */
export function encodeDescriptor(descriptor: LogDescriptor): Buffer {
  const { settings } = descriptor;
  const isAsked = settings.replication === 1 && settings.durability === Durability.FSYNC;
  const stored = isAsked ? { ...settings, oneCopy: true } : settings;
  const line = Buffer.from(`${JSON.stringify({ format: FORMAT, ...descriptor, settings: stored })}\n`, 'utf8');
  return Buffer.concat([line, Buffer.from(`crc32 ${checksumOf(line)}\n`, 'latin1')]);
}

/** Whether the bytes of a `log.json` match their checksum. A file of a newer format does, although it does not decode. */
export function isIntactDescriptor(bytes: Buffer): boolean {
  const line = bytes.subarray(0, bytes.indexOf(0x0a) + 1);
  return line.length > 0 && bytes.toString('latin1', line.length) === `crc32 ${checksumOf(line)}\n`;
}

/** Returns the descriptor, or why the bytes are not one. */
export function decodeDescriptor(bytes: Buffer): LogDescriptor | string {
  const end = bytes.indexOf(0x0a);
  if (end === -1) return 'no complete line';
  const line = bytes.subarray(0, end + 1);
  if (!isIntactDescriptor(bytes)) return 'checksum does not hold';
  const value = parseJson(line);
  if (value === undefined) return 'not JSON';
  return descriptorOf(value);
}

function descriptorOf(value: unknown): LogDescriptor | string {
  if (typeof value !== 'object' || value === null) return 'not an object';
  const json = value as Record<string, unknown>;
  if (json['format'] !== FORMAT) return `format ${String(json['format'])} is not ${FORMAT}`;
  const { uid, name, createdMs, replicaId, voters, settings, deletedMs, trashKeepMs, figures, formerUid } = json;
  if (!isUid(uid)) return 'uid is not 32 hex digits';
  if (typeof name !== 'string' || name === '') return 'name is missing';
  if (!isCount(createdMs)) return 'createdMs is not a time';
  if (!isCount(replicaId)) return 'replicaId is not a number';
  if (voters !== undefined && !areMembers(voters)) return 'voters are not replicas of nodes';
  if (typeof settings !== 'object' || settings === null) return 'settings are missing';
  const wish = settings as Record<string, unknown>;
  for (const key of ['durability', 'intervalMs', 'replication', 'retainBytes', 'retainMs', 'segmentBytes', 'compressions']) {
    if (!isCount(wish[key])) return `settings.${key} is not a number`;
  }
  const checked = settingsFromWish(settings as SettingsWish, SEGMENT_BYTES_DEFAULT);
  if (isFault(checked)) return checked.message;
  if (checked.replication === 1 && checked.durability === Durability.FSYNC && wish['oneCopy'] !== true) checked.replication = 0;
  if (isDeclaredTopic(wish['declared'])) checked.declared = wish['declared'];
  else if (wish['declared'] !== undefined) return 'settings.declared is not valid';
  const topic = topicFieldsOf(settings);
  const isTopicValid = typeof topic.series === 'string' && isCount(topic.partitionCount ?? topic.partition);
  if (topic.series !== undefined && !isTopicValid) return 'the settings of its topic are not valid';
  if (deletedMs !== undefined && !isCount(deletedMs)) return 'deletedMs is not a time';
  if (trashKeepMs !== undefined && !isCount(trashKeepMs)) return 'trashKeepMs is not a duration';
  if (formerUid !== undefined && !isUid(formerUid)) return 'formerUid is not 32 hex digits';
  if (figures !== undefined && !areFigures(figures)) return 'figures are not numbers';
  const founders = voters === undefined ? {} : { voters };
  const undeleted = isUid(json['undeletedAs']) ? { undeletedAs: json['undeletedAs'] } : {};
  const history = { deletedMs, trashKeepMs, figures, formerUid, ...undeleted };
  const crons = json['hasCrons'] === true ? ({ hasCrons: true } as const) : {};
  const compacted = json['isCompacted'] === true ? ({ isCompacted: true } as const) : {};
  const feeds = json['feedsCompacted'] === true ? ({ feedsCompacted: true } as const) : {};
  const source = json['isRecoverySource'] === true ? ({ isRecoverySource: true } as const) : {};
  const expiry = json['keepsExpiry'] === true ? ({ keepsExpiry: true } as const) : {};
  const marks = { ...expiry, ...crons, ...compacted, ...feeds, ...source };
  return { uid, name, createdMs, replicaId, ...founders, settings: { ...checked, ...topic }, ...history, ...marks };
}

function isUid(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{32}$/.test(value);
}

function areMembers(value: unknown): value is GroupMember[] {
  if (!Array.isArray(value)) return false;
  return value.every((one: Record<string, unknown> | null) => isCount(one?.['replicaId']) && isUid(one?.['nodeId']));
}

function areFigures(value: unknown): value is LogFigures {
  if (typeof value !== 'object' || value === null) return false;
  const json = value as Record<string, unknown>;
  return ['logStart', 'committedEnd', 'fence', 'bytes', 'term'].every((key) => isCount(json[key]));
}

function isCount(value: unknown): value is number {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function checksumOf(line: Buffer): string {
  return crc32(line, 0, line.length).toString(16).padStart(8, '0');
}
