// Rebuilds the state of a damaged log from its snapshots and from all of its intact entries, including those after a
// gap. Only a remedy does this. An ordinary replay (`StateRebuild`) stops at the first gap.
//
// Invariants: each intact entry after the base snapshot is applied once, in order. The result is at the log's end.
import { assert } from '../../wire/assert.ts';
import * as batch from '../../wire/batch.ts';
import { BATCH_HEADER_SIZE } from '../../wire/limits.ts';
import { isNoted } from '../../wire/streams/stream.ts';
import { ControlType, decodeControl, type ModuleChange, StateError } from '../control.ts';
import type { AnyModule } from '../modules/module.ts';
import { decodeChange } from '../modules/states.ts';
import type { ReplicaState } from '../state.ts';
import { resumeProducer } from './producers.ts';
import type { Feature, FeatureSalvage, LogFacts, LostRange, SalvageContext, ScanRequest } from './rule.ts';
import { RULES } from './rules/all.ts';

export class Salvage implements SalvageContext {
  readonly log: LogFacts;
  readonly state: ReplicaState;
  readonly baseIndex: number;
  readonly ahead: ReplicaState | null;
  readonly losses: LostRange[];
  isInDoubt = false;
  /** The announcements, one line each. */
  readonly effects: string[] = [];
  readonly #features: FeatureSalvage[] = [];
  readonly #owners = new Map<AnyModule, FeatureSalvage>();
  /** The position in `losses` of the first loss that the replay has not passed. */
  #nextLoss = 0;

  constructor(log: LogFacts, base: ReplicaState, ahead: ReplicaState | null, losses: readonly LostRange[]) {
    this.log = log;
    this.state = base;
    this.baseIndex = base.appliedIndex;
    this.ahead = ahead;
    this.losses = [...losses];
    for (const rule of RULES) {
      const feature = rule.start(this);
      this.#features.push(feature);
      for (const module of rule.modules) this.#owners.set(module, feature);
    }
  }

  announce(feature: Feature, text: string): void {
    this.effects.push(`${feature}: ${text}`);
  }

  /** Applies the next entry. If `isIntact` is false, it is a batch of records of which only the header is valid. */
  visit(buffer: Buffer, at: number, isIntact: boolean): void {
    const { state } = this;
    const index = batch.batchIndex(buffer, at);
    const offset = batch.baseOffset(buffer, at);
    if (index > this.baseIndex) this.#skipTo(index - 1, offset);
    if (isIntact) for (const feature of this.#features) feature.observe?.(buffer, at);
    if (index <= this.baseIndex) return;
    if (!isIntact && this.losses[this.#nextLoss]?.firstIndex === index) this.#passLoss();
    this.#unlessMisfit(() => this.#apply(buffer, at, isIntact));
    state.appliedIndex = index;
    state.appliedTerm = batch.batchTerm(buffer, at);
    state.appliedTime = batch.appendTime(buffer, at);
    state.nextOffset = offset + batch.batchCount(buffer, at);
  }

  /** Ends the replay. The caller must perform the returned scans, and then call `finish`. */
  reachEnd(lastIndex: number): ScanRequest[] {
    this.#skipTo(lastIndex, this.log.nextOffset);
    if (this.#nextLoss < this.losses.length) this.#passLoss();
    assert(this.#nextLoss === this.losses.length, 'only a lost end follows the last entry');
    return this.#features.flatMap((feature) => feature.requestScans?.() ?? []);
  }

  finish(): void {
    const { state, log } = this;
    for (const feature of this.#features) feature.finish();
    assert(state.nextOffset === log.nextOffset, 'a salvaged state ends where its log ends');
    assert(state.logStart <= state.nextOffset, 'a salvaged log does not start after its end');
  }

  /** Moves the state to the entry `index`, past the entries that have lost their headers. */
  #skipTo(index: number, nextOffset: number): void {
    const { state, losses } = this;
    while ((losses[this.#nextLoss]?.firstIndex ?? Infinity) <= index) {
      const loss = losses[this.#nextLoss]!;
      if (loss.lastIndex <= this.baseIndex) {
        this.#nextLoss++;
        continue;
      }
      // Nothing proves that the lost entry was the batch that these changes were waiting for.
      if (state.modules.takeAnnounced().length > 0)
        losses[this.#nextLoss] = { ...loss, mayHaveControl: true };
      this.#passLoss();
      state.appliedIndex = loss.lastIndex;
      state.nextOffset = loss.endOffset;
    }
    if (state.appliedIndex < index) this.isInDoubt = true;
    state.appliedIndex = index;
    state.nextOffset = nextOffset;
  }

  #passLoss(): void {
    const loss = this.losses[this.#nextLoss++]!;
    this.isInDoubt ||= loss.mayHaveControl;
    for (const feature of this.#features) feature.skip?.(loss);
  }

  #apply(buffer: Buffer, at: number, isIntact: boolean): void {
    const { state } = this;
    if (batch.isControl(buffer, at)) {
      const start = at + BATCH_HEADER_SIZE;
      const control = decodeControl(buffer, start, start + batch.bodyLen(buffer, at));
      if (control.type === ControlType.MODULES && !control.isAnnouncement) {
        state.modules.takeAnnounced();
        this.#applyChanges(control.changes);
      } else {
        state.apply(buffer, at);
      }
    } else if (batch.producerId(buffer, at) === batch.LINKED_PRODUCER) {
      this.#applyChanges(state.modules.takeAnnounced());
      state.stream.closed = false;
    } else if (isIntact || !isNoted(buffer, at)) {
      if (!resumeProducer(state.producers, buffer, at)) state.apply(buffer, at);
    }
  }

  #applyChanges(changes: readonly ModuleChange[]): void {
    for (const encoded of changes) {
      this.#unlessMisfit(() => {
        const { module, change } = decodeChange(encoded);
        const owner = this.#owners.get(module);
        if (owner?.apply === undefined) this.state.modules.of(module).apply(change);
        else owner.apply(module, change);
      });
    }
  }

  /** Drops a change that does not fit the state. */
  #unlessMisfit(apply: () => void): void {
    try {
      apply();
    } catch (error) {
      if (!(error instanceof StateError)) throw error;
      this.isInDoubt = true;
    }
  }
}
