// Builds the summary that `sidelog bucket show` prints for a prefix. It reads the newest base and the packs
// after it, but no runs.
import { BASES, baseKey, PACKS, packKey, RUNS } from '../format/objects.ts';
import type { AckKind } from '../ports.ts';
import type { Requests } from '../requests.ts';
import { ifConfirmed, withChain, withoutFill } from './chain.ts';

export interface BucketSummary {
  readonly bucket: string;
  /** Null for an empty prefix, as are `owner`, `lastPackTime` and `ack`. */
  readonly clusterId: string | null;
  /** The writer id of the last node to write a fence, as shown in its `bucket taken over` log line. */
  readonly owner: string | null;
  readonly lastPackTime: string | null;
  readonly ack: AckKind | null;
  readonly lastPack: number;
  readonly lastBase: number;
  readonly objects: number;
  readonly bytes: number;
  readonly logs: readonly { readonly log: string; readonly logUid: string; readonly nextOffset: number }[];
  /** The runs that the base references but that are missing or archived. */
  readonly missing: readonly string[];
}

/** Rejects with BucketError or StoreError. */
export async function summarize(requests: Requests): Promise<BucketSummary> {
  const { ledger, base } = await withChain(requests, withoutFill, ifConfirmed);
  const missing = new Set(base?.runs.map(({ key }) => key));
  const newestKeys = [baseKey(ledger.number), packKey(ledger.number)];
  const totals = { objects: 0, bytes: 0 };
  let timeMs: number | undefined;
  for (const prefix of [PACKS, RUNS, BASES]) {
    for await (const objects of requests.scan(prefix)) {
      totals.objects += objects.length;
      for (const { key, size, modifiedMs, isArchived } of objects) {
        totals.bytes += size;
        if (!isArchived) missing.delete(key);
        if (newestKeys.includes(key)) timeMs ??= modifiedMs;
      }
    }
  }
  const logs = [...ledger.logs].map(([logUid, { descriptor, end }]) => ({
    log: descriptor.name,
    logUid,
    nextOffset: end.nextOffset,
  }));
  return {
    bucket: requests.traffic.ports.store.url,
    clusterId: ledger.clusterId,
    owner: ledger.clusterId === null ? null : ledger.writer,
    lastPackTime: timeMs === undefined ? null : new Date(timeMs).toISOString(),
    ack: ledger.node?.ack ?? null,
    lastPack: ledger.number,
    lastBase: base?.number ?? 0,
    ...totals,
    logs: logs.sort((a, b) => (a.log < b.log ? -1 : 1)),
    missing: [...missing],
  };
}
