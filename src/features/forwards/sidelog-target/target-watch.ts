// Tracks whether a forward's target is a compacted log, on the source's leader, for one term. If that log is in
// the same cluster, this file also prepares the source and the dead-letter log, which hold the same values.
//
// Invariant: while the target may be a compacted log in this cluster, the drop-read rule that the forward gave
// its source deletes nothing. The source is then the event history, which other consumers read.
import { DiskError } from '../../../index/disk.ts';
import type { Place } from '../../../node/directory.ts';
import { FORWARDS, type ForwardRow } from '../../../replica/modules/forwards/forwards.ts';
import type { LogReplica } from '../../../replica/replica.ts';
import { exactDuration } from '../../../text/units.ts';
import { ignoreError, ProtocolError } from '../../../wire/errors.ts';
import { letterWriter } from '../dead-letters/dead-letters.ts';
import type { RunnerPorts } from '../runner.ts';
import { bufferBytesOf, type ForwardSettings } from '../settings.ts';

const CHECK_EVERY_MS = 1_000;
/** A compacted log is created in two steps, so a new target counts as plain only after this time. */
const CREATION_MS = 5_000;

export class TargetWatch {
  readonly #settings: ForwardSettings;
  readonly #replica: LogReplica;
  readonly #ports: RunnerPorts;
  /** The target's log_uid, or '' until the sender has reached the target. */
  #uid = '';
  #identifiedMs = 0;
  #kind: 'unknown' | 'plain' | 'compacted' = 'unknown';
  #hasCheckedDeadLetterLog = false;
  #reportedMissing: number;
  #checkAtMs = 0;
  #checking: Promise<void> | null = null;

  constructor(settings: ForwardSettings, replica: LogReplica, ports: RunnerPorts) {
    this.#settings = settings;
    this.#replica = replica;
    this.#ports = ports;
    this.#reportedMissing = this.#missing;
  }

  /** The target's name if it is known to be compacted. */
  get compactedLog(): string | undefined {
    return this.#kind === 'compacted' ? this.#settings.targetLog : undefined;
  }

  /** True while drop-read must not delete records of the source. */
  get keepsRecords(): boolean {
    const { targetLog = '', log } = this.#settings;
    if (this.#kind === 'plain' || targetLog === log || !this.#isBuffer) return false;
    return (this.#uid === '' ? this.#find(targetLog) : this.#localTarget) !== null;
  }

  /** Names the logs that keep erased values longer than the target does. It is '' if there are none. */
  get warning(): string {
    const target = this.#kind === 'compacted' ? this.#localTarget?.log : undefined;
    if (target === undefined || target.settings.retainMs === 0) return '';
    const { log, deadLetterLog } = this.#settings;
    const logs = this.#replica.state.stream.rules.dropRead ? [deadLetterLog] : [log, deadLetterLog];
    const { retainMs } = target.settings;
    for (const name of logs) {
      const ownMs = this.#find(name)?.log.settings.retainMs ?? retainMs;
      if (ownMs !== 0 && ownMs <= retainMs) continue;
      const retention = ownMs === 0 ? 'no retention time' : 'a longer retention time';
      const command = `sidelog log alter ${name} --retain-time ${exactDuration(retainMs)}`;
      return `${name} has ${retention}, so it keeps the values that ${target.name} erases: run "${command}"`;
    }
    return '';
  }

  /** The sender calls this before it sends to a target, and at each later check of that target. */
  async identified(uid: string, isCompacted: boolean): Promise<void> {
    if (uid !== this.#uid) {
      this.#uid = uid;
      this.#identifiedMs = this.#clockMs;
      this.#kind = 'unknown';
    }
    if (isCompacted) this.#kind = 'compacted';
    await this.#checking;
    await this.#check();
  }

  tick(): void {
    if (this.#kind === 'plain' || this.#clockMs < this.#checkAtMs) return;
    this.#reportMissing();
    void this.#check();
  }

  /** After a failure, the next tick checks again. */
  #check(): Promise<void> {
    this.#checkAtMs = this.#clockMs + CHECK_EVERY_MS;
    const target = this.#localTarget;
    if (target === null || this.#kind === 'plain') return Promise.resolve();
    this.#checking ??= this.#prepare(target)
      .catch(ignoreError([ProtocolError, DiskError]))
      .finally(() => {
        this.#checking = null;
      });
    return this.#checking;
  }

  async #prepare({ log: target }: Place): Promise<void> {
    if (this.#kind === 'unknown') {
      const isOld = this.#clockMs - this.#identifiedMs >= CREATION_MS;
      const ref = { log: target.name, logUid: Buffer.from(target.uid, 'hex') };
      const { compact } = await this.#ports.logs.confirmedState(ref);
      if (target.uid !== this.#uid) return;
      if (compact) this.#kind = 'compacted';
      else if (isOld && this.#kind === 'unknown') this.#kind = 'plain';
    }
    if (this.#kind !== 'compacted') return;
    await this.#removeBufferRules(target.name);
    await this.#markForErasure(this.#settings.log);
    await this.#limitDeadLetters(target.settings.retainMs);
    await this.#markForErasure(this.#settings.deadLetterLog);
  }

  async #removeBufferRules(target: string): Promise<void> {
    if (!this.#isBuffer) return;
    const { name: log, uid: logUid, context } = this.#replica;
    await this.#ports.logs.alter({ log, logUid }, { budgetBytes: 0, dropRead: false });
    context.logEvent('warn', 'source of a compacted log is no longer a buffer', { log, target });
  }

  /** Only an empty log gets the target's retention time, because existing dead letters might expire at once. */
  async #limitDeadLetters(retainMs: number): Promise<void> {
    if (this.#hasCheckedDeadLetterLog || retainMs === 0) return;
    const { logs } = this.#ports;
    const { context } = this.#replica;
    const log = this.#settings.deadLetterLog;
    if (this.#find(log) === null && this.#row?.letters === 0)
      await letterWriter(logs, this.#settings, context.maxBatchBytes).prepare();
    const place = this.#find(log);
    if (place === null) return;
    if (place.log.settings.retainMs === 0) {
      const { logUid, logStart, nextOffset } = await logs.confirmedState({ log });
      if (logStart === nextOffset) await logs.alter({ log, logUid }, { retainMs });
    }
    this.#hasCheckedDeadLetterLog = true;
  }

  /** The flag makes a bucket erase trimmed entries, and only a single node can have a bucket. */
  async #markForErasure(log: string): Promise<void> {
    const slot = this.#find(log)?.here;
    if (slot != null) await this.#ports.replicas.mark(slot, 'feedsCompacted');
  }

  #reportMissing(): void {
    const { compactedLog: target } = this;
    const records = this.#missing - this.#reportedMissing;
    if (target === undefined || records <= 0) return;
    this.#reportedMissing += records;
    const { name: forward, log } = this.#settings;
    this.#replica.context.logEvent('error', 'compacted log lacks records', { target, forward, log, records });
  }

  get #missing(): number {
    const { dead = 0, lost = 0 } = this.#row ?? {};
    return dead + lost;
  }

  get #row(): ForwardRow | undefined {
    return this.#replica.state.modules.of(FORWARDS).get(this.#settings.name);
  }

  /** True if the source has exactly the rules that its forwards give to a log that they create. */
  get #isBuffer(): boolean {
    const { condition, overlay, state } = this.#replica;
    const { dropRead, budgetBytes } = (condition.writes === 0 ? overlay : state).stream.rules;
    if (!dropRead) return false;
    return (
      budgetBytes === bufferBytesOf(this.#ports.configured.filter(({ log }) => log === this.#settings.log))
    );
  }

  /** The log_uid shows that the target is in this cluster, whichever address the forward uses. */
  get #localTarget(): Place | null {
    const place = this.#find(this.#settings.targetLog ?? '');
    return place?.log.uid === this.#uid ? place : null;
  }

  #find(log: string): Place | null {
    return this.#ports.service.parts.directory.find(log);
  }

  get #clockMs(): number {
    return this.#replica.context.clock.monotonicMs();
  }
}
