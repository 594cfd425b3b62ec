// The part of a backup that only a cluster node needs: it waits for replicas that lag, and copies them again.
import type { Catalog } from '../../catalog/catalog.ts';
import { type FoundLog, LogFiles } from '../logs/files.ts';
import { type CatalogCopy, Copies, type Gap } from './copies.ts';
import { factsOf } from './copy-facts.ts';
import { ATTEMPTS, type CopyPorts, type LogCopier, tryCopy } from './copy-logs.ts';
import { findGaps } from './gaps.ts';
import type { Patience } from './patience.ts';
import { currentSyncNote, identityOf, progressGap } from './sync-check.ts';

interface Checked {
  /** The gaps that remain. */
  readonly gaps: readonly Gap[];
  readonly latest: CatalogCopy;
  /** Why the copies may have progress without its output, or ''. */
  readonly disorder: string;
  /** False also if the order could not be checked. */
  readonly isOrdered: boolean;
}

export class GapCloser {
  readonly #ports: CopyPorts;
  readonly #patience: Patience;
  readonly #copier: LogCopier;
  readonly #own: FoundLog;
  readonly #requiredUids: readonly string[];
  #latest: CatalogCopy;
  /** Set if copies were extended without the server's confirmation. */
  #unconfirmed: Gap | null = null;

  constructor(ports: CopyPorts, patience: Patience, copier: LogCopier, own: FoundLog, first: CatalogCopy) {
    this.#ports = ports;
    this.#patience = patience;
    this.#copier = copier;
    this.#own = own;
    this.#latest = first;
    const live = [...first.catalog.logs.values()].filter(
      ({ uid, phase }) => phase === 'live' && uid !== own.uid,
    );
    this.#requiredUids = live.map(({ uid }) => uid);
  }

  /** Rejects with DiskError. */
  async run(): Promise<Checked> {
    const copier = this.#copier;
    const nodeId = (await identityOf(this.#ports.source))?.nodeId ?? null;
    const gapsNow = (): Gap[] =>
      findGaps(new Copies(copier.outcomes(), this.#latest, nodeId), this.#requiredUids);
    const isAwaited = ({ kind }: Gap): boolean => this.#patience.awaits(kind);
    for (;;) {
      if (!gapsNow().some(isAwaited)) {
        const fault = await copier.extendAll(() => this.#awaitOutput(), this.#requiredUids);
        if (!gapsNow().some(isAwaited)) return this.#conclude(gapsNow(), fault);
      }
      const open = gapsNow().filter(isAwaited);
      await this.#patience.pause(open[0]!.message, async () => {
        this.#latest = (await readCatalog(this.#ports, this.#own, [])) ?? this.#latest;
        await copier.copy(open.flatMap(({ uid }) => uid ?? []));
      });
    }
  }

  /** A node without peers leads all of its logs, so none of its replicas lags. */
  get #hasPeers(): boolean {
    return this.#latest.catalog.nodes.size > 1;
  }

  /** Waits until the node has all records that were acknowledged before the copied progress was stored. */
  async #awaitOutput(): Promise<void> {
    while (this.#hasPeers) {
      const gap = progressGap(await currentSyncNote(this.#ports.source), this.#copier.outcomes().copied);
      if (gap === null) return;
      if (!this.#patience.awaits(gap.kind)) {
        if (this.#unconfirmed?.kind !== 'lag') this.#unconfirmed = gap;
        return;
      }
      await this.#patience.pause(gap.message);
    }
  }

  async #conclude(gaps: Gap[], fault: string): Promise<Checked> {
    const lacksNote = this.#hasPeers && (await currentSyncNote(this.#ports.source)) === null;
    const gap = this.#unconfirmed ?? (lacksNote ? progressGap(null, []) : null);
    // A combined restore keeps only the logs that a catalog lists, so this one must be newer than the copies.
    const latest = (await readCatalog(this.#ports, this.#own, [])) ?? this.#latest;
    if (gap?.kind === 'lag') return { gaps, latest, disorder: fault || gap.message, isOrdered: false };
    return {
      gaps: gap === null ? gaps : [...gaps, gap],
      latest,
      disorder: fault,
      isOrdered: fault === '' && gap === null,
    };
  }
}

/** Reads the catalog from a temporary copy. Resolves with null, and adds a fault, if it cannot be copied. */
export async function readCatalog(
  ports: CopyPorts,
  own: FoundLog,
  faults: string[],
): Promise<CatalogCopy | null> {
  const copy = await tryCopy(ports, own, faults, ATTEMPTS);
  await new LogFiles(ports.target).discard(own.uid);
  if (copy === null || typeof own.descriptor === 'string') return null;
  return { catalog: copy.state.machine as Catalog, facts: factsOf(own.descriptor, copy.state) };
}
