// What the group of a log needs to know at its start, found in the log, the snapshot and the journal: which
// configuration counts, what is committed, what may be applied, and what this replica may still promise.
//
// If this replica is the only voter of its newest configuration, everything on its disk is committed, because it alone
// is the majority. Any other replica knows only what the durable mark and the snapshot say. Invariant: nothing is
// applied that is not committed, and a replica that may have lost a promise makes none.
import { DiskError, isShortage } from '../../index/disk.ts';
import { decodeConfiguration, EMPTY_CONFIG, isSoleVoter } from '../../raft/config.ts';
import type { ConfigEntry, Configuration } from '../../raft/config.ts';
import type { LoopOptions } from '../../raft/driver/loop.ts';
import type { HardStatePort, Stored } from '../../raft/driver/ports.ts';
import type { RaftSettings } from '../../raft/settings.ts';
import type { Identity, Index, LogDescription, ReplicaId, Serving, Term } from '../../raft/types.ts';
import { DamageError } from '../../segment/damage.ts';
import type { RaftStateJournal } from '../../segment/raft-state/journal.ts';
import type { SegmentedLog } from '../../segment/log.ts';
import { LogState } from '../../segment/log-options.ts';
import { TrimmedError } from '../../segment/reader.ts';
import { assert } from '../../wire/assert.ts';
import { batchIndex, batchSize } from '../../wire/batch.ts';
import { readU32 } from '../../wire/bytes.ts';
import { replayStartOf } from '../modules/accepted-loss.ts';
import { StateRebuild } from '../state.ts';
import type { ReplicaState } from '../state.ts';
import { configBatch, isConfigBatch, readConfigBatch, readTermRuns } from './log-port.ts';

/** Many logs replay at once, and the memory budget does not count these reads. */
const APPLY_BYTES = 512 * 1024;

/** Visits every entry after the snapshot while the log is opened. */
export class RaftScan {
  readonly rebuild: StateRebuild;
  /** The newest configuration of the snapshot (or the founding one), and all later ones. */
  readonly configs: ConfigEntry[] = [];
  /** Not '': this version cannot read a configuration. */
  fault = '';
  readonly #replicaId: ReplicaId;
  /** All entries visited so far are committed, because this replica alone was the majority. */
  #committed: boolean;

  /** `founding` counts while neither log nor snapshot has a configuration; it may be empty. */
  constructor(state: ReplicaState, replicaId: ReplicaId, founding: Configuration) {
    this.rebuild = new StateRebuild(state);
    this.#replicaId = replicaId;
    if (state.configuration === null) {
      if (founding.voters.length > 0) this.configs.push({ index: 0, config: founding });
    } else {
      this.#note({ index: state.configIndex, config: decodeConfiguration(state.configuration) });
    }
    this.#committed = this.alone;
  }

  get config(): Configuration {
    return this.configs.at(-1)?.config ?? EMPTY_CONFIG;
  }

  get alone(): boolean {
    return isSoleVoter(this.config, this.#replicaId);
  }

  /** Entries are damaged, so the state is not that of the log. Only the end of the log was followed from there on. */
  get garbled(): boolean {
    return !this.alone && this.rebuild.fault !== '';
  }

  visit(buffer: Buffer, at: number): void {
    if (isConfigBatch(buffer, at, this.rebuild.state.logUid)) {
      this.#note(readConfigBatch(buffer, at) ?? { index: batchIndex(buffer, at), config: null });
      // A configuration is committed by a majority of its own voters.
      this.#committed &&= this.alone;
    }
    if (this.#committed) this.rebuild.visit(buffer, at);
  }

  #note(entry: { readonly index: Index; readonly config: Configuration | null }): void {
    if (entry.config === null) this.fault = `the configuration in entry ${entry.index} cannot be understood`;
    else this.configs.push({ index: entry.index, config: entry.config });
  }

  /** Applies what is known to be committed and was not applied while scanning. Rejects with DiskError. */
  async applyCommitted(log: SegmentedLog): Promise<void> {
    const { rebuild } = this;
    const { state } = rebuild;
    // The state must reach the first entry, also if the oldest segments are missing and no mark has a commit index.
    const to = this.alone ? log.lastIndex : Math.max(log.firstIndex - 1, Math.min(log.commitIndex, log.lastIndex));
    try {
      while (state.appliedIndex < to && rebuild.fault === '') {
        const { buffers } = await log.read(state.appliedIndex + 1, APPLY_BYTES, to);
        for (const buffer of buffers) {
          for (let at = 0; at < buffer.length; at += batchSize(buffer, at)) rebuild.visit(buffer, at);
        }
      }
    } catch (error) {
      // Without a valid snapshot, only the peers know the state before the log's first entry.
      if (error instanceof TrimmedError) rebuild.fault = `no snapshot is whole, and ${error.message}`;
      else if (!(error instanceof DamageError)) throw error;
      // With peers, the damaged entries will be repaired, and the rest is applied then.
      else if (this.alone) rebuild.fault = `entries behind the last snapshot are damaged: ${error.message}`;
    }
  }
}

/**
 * The founders of a group with several voters write its configuration as the first entry of their logs, each the same
 * bytes, before they send any message. So the log itself says who votes. Rejects with DiskError.
 */
export async function writeFounding(log: SegmentedLog, scan: RaftScan, founding: Configuration, createdMs: number, lost: boolean): Promise<void> {
  if (log.lastIndex > 0 || scan.alone || founding.voters.length === 0) return;
  // The log is empty because its entries were lost. This replica is lost, too, and writes nothing.
  if (lost || log.state === LogState.READ_ONLY) return;
  const batch = configBatch(founding, scan.rebuild.state.logUid);
  log.append(batch, 0, batch.length, 1, createdMs);
  await log.whenIdle();
  if (log.failure !== null) throw log.failure;
  assert(log.durableIndex === 1, 'the founding configuration is on disk');
  scan.configs.push({ index: 1, config: founding });
}

export interface RaftStart {
  readonly identity: Identity;
  /** Grows with each start of the node. */
  readonly incarnation: number;
  readonly settings: RaftSettings;
  readonly randomBytes: (size: number) => Buffer;
  readonly journal: RaftStateJournal;
  readonly logUid: Buffer;
  readonly log: SegmentedLog;
  readonly scan: RaftScan;
  /** Why the log takes no records; '' = it does. */
  readonly stopped: string;
  /** It seems to be the only voter, but damaged entries may name others. */
  readonly votersInDoubt: boolean;
  /** See `RaftOptions`. */
  readonly jumpsTerm: boolean;
}

/** What the core is told at its start. Rejects with DiskError or DamageError. */
export async function describeStart(start: RaftStart): Promise<LoopOptions> {
  const { identity, incarnation, settings, randomBytes, journal, logUid, log, scan, stopped } = start;
  const stored = journal.get(logUid, identity.replicaId);
  return {
    identity,
    settings,
    random: (bound) => readU32(randomBytes(4), 0) % bound,
    hardState: { term: stored?.term ?? 0, vote: stored?.vote ?? 0, inDoubt: journal.inDoubt },
    log: await describeLog(log, scan, stopped),
    serving: servingOf(start, isLost(journal, logUid, identity.replicaId)),
    incarnation,
    jumpsTerm: start.jumpsTerm,
  };
}

/** Whether the raft-state journal has lost this replica's promises, or may have. */
export function isLost(journal: RaftStateJournal, logUid: Buffer, replicaId: ReplicaId): boolean {
  const stored = journal.get(logUid, replicaId);
  return stored === null ? journal.mayMissReplicas : stored.state === 'lost';
}

/** One that is surely the only voter is never lost: it goes on in a term above any in its log. */
function servingOf({ log, scan, stopped, votersInDoubt }: RaftStart, lost: boolean): Serving {
  const forgetful = lost || log.state === LogState.READ_ONLY || scan.rebuild.state.appliedIndex > log.lastIndex;
  if (forgetful && !scan.alone) return 'lost';
  if (lost && votersInDoubt) return 'lost';
  if (stopped !== '') return 'stopped';
  return scan.garbled || (!scan.alone && log.damage.length > 0) ? 'damaged' : 'ready';
}

async function describeLog(log: SegmentedLog, scan: RaftScan, stopped: string): Promise<LogDescription> {
  const { firstIndex, lastIndex, lastTerm } = log;
  // A stopped replica applies nothing more, so the core is told that everything is applied.
  const applied = stopped === '' ? appliedOf(log, scan) : lastIndex;
  const known = scan.alone || stopped !== '' ? lastIndex : Math.min(lastIndex, Math.max(applied, log.commitIndex));
  // A replica that is the whole group needs no terms of old entries.
  const whole = scan.alone && scan.config.learners.length === 0;
  const newest = [{ fromIndex: lastIndex, term: lastTerm }];
  return {
    firstIndex,
    baseTerm: log.termAt(firstIndex - 1),
    lastIndex,
    runs: lastIndex < firstIndex ? [] : whole ? newest : await readTermRuns(log, lastIndex),
    commitIndex: known,
    appliedIndex: applied,
    replayStart: replayStartOf(scan.rebuild.state.modules),
    configs: scan.configs,
  };
}

/** What the core takes for applied. For a garbled state that is at most what the log knows to be committed. */
function appliedOf(log: SegmentedLog, scan: RaftScan): Index {
  const { appliedIndex } = scan.rebuild.state;
  return scan.garbled ? Math.max(log.firstIndex - 1, Math.min(appliedIndex, log.commitIndex, log.lastIndex)) : appliedIndex;
}

/** Stores term and vote of one replica in the node's raft-state journal. */
export class TermStore implements HardStatePort {
  /** The error of the last `put` that failed. */
  error: DiskError | null = null;
  /** The last `put`; it may be under way still. Never rejects. */
  settled: Promise<unknown> = Promise.resolve();
  readonly #journal: RaftStateJournal;
  readonly #logUid: Buffer;
  readonly #replicaId: ReplicaId;
  readonly #state: 'active' | 'lost';

  /** A lost replica stores its term again after a start on a full disk, and must stay lost by that. */
  constructor(journal: RaftStateJournal, logUid: Buffer, { identity: { replicaId }, serving }: LoopOptions) {
    this.#state = serving === 'lost' ? 'lost' : 'active';
    this.#journal = journal;
    this.#logUid = logUid;
    this.#replicaId = replicaId;
  }

  put(term: Term, vote: ReplicaId): Promise<Stored> {
    const stored = this.#put(term, vote);
    this.settled = stored.catch(() => {});
    return stored;
  }

  async #put(term: Term, vote: ReplicaId): Promise<Stored> {
    try {
      await this.#journal.put({ logUid: this.#logUid, replicaId: this.#replicaId, term, vote, state: this.#state });
      return 'stored';
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.error = error;
      return isShortage(error) ? 'full' : 'failed';
    }
  }
}
