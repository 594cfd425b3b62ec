// Checks the nodes after damage that they cannot repair: readers learn of every loss, and get what is still intact.
import { ErrorCode } from '../../../src/wire/errors.ts';
import { demand } from '../core/failure.ts';
import type { SimNode } from '../node/sim-node.ts';
import { type Apps, whyFailed } from './apps.ts';
import type { Ledger } from './ledger.ts';
import type { Site } from './site.ts';
import type { Forecast } from './survey.ts';

/** These errors tell a reader that the records have never existed. */
const DENIALS: readonly number[] = [ErrorCode.OFFSET_OUT_OF_RANGE, ErrorCode.LOG_NOT_FOUND];

/** Reads as a consumer that skips the reported losses. It must reach the known end, or stop at an error. */
export async function reportsLosses(apps: Apps, node: SimNode, ledger: Ledger): Promise<void> {
  const { name, end } = ledger;
  let isAfterLoss = false;
  for (let offset = await startOf(apps, node, ledger); offset < end;) {
    const outcome = await apps.read(node, ledger, offset);
    if (outcome === null) return;
    if (!outcome.ok && outcome.code === ErrorCode.DATA_LOSS) {
      offset = Math.max(offset + 1, outcome.error.detail.range!.committedEnd);
      isAfterLoss = true;
      continue;
    }
    if (!outcome.ok && !DENIALS.includes(outcome.code)) return;
    if (!outcome.ok || outcome.value.next === offset) {
      const problem = (): string => `${node.name} ends ${name} at ${offset} of ${end}. ${whyFailed(outcome)}`;
      demand(isAfterLoss, 'silent loss', problem);
      return;
    }
    offset = outcome.value.next;
    isAfterLoss = false;
  }
}

/** A log with an unknown end may end before its last trim. Its last offset must then report the loss. */
async function startOf(apps: Apps, node: SimNode, ledger: Ledger): Promise<number> {
  const outcome = await apps.read(node, ledger, ledger.trimAsked);
  const isBeyondEnd = outcome?.ok === false && outcome.code === ErrorCode.OFFSET_OUT_OF_RANGE;
  return isBeyondEnd ? Math.max(0, outcome.error.detail.range!.committedEnd - 1) : ledger.trimAsked;
}

/** A single node serves the records before its first damaged entry, and with a known end those after the last. */
export async function servesIntactRecords(
  site: Site,
  apps: Apps,
  ledger: Ledger,
  { opens, knowsEnd, entries, damaged }: Forecast,
): Promise<void> {
  if (!opens) return;
  const first = entries.findIndex((entry) => damaged.has(entry));
  const last = entries.findLastIndex((entry) => damaged.has(entry));
  const before = entries.slice(0, first < 0 ? entries.length : first);
  const intact = knowsEnd
    ? [...before, ...(first < 0 ? [] : entries.slice(last + 1))]
    : before.filter(({ frame }) => frame === undefined);
  let next = ledger.trimAsked;
  for (const { firstOffset, count } of intact) {
    if (count === 0 || firstOffset < next || firstOffset >= ledger.end) continue;
    await site.until('intact records', async () => {
      const outcome = await apps.read(site.nodes[0]!, ledger, firstOffset);
      next = outcome?.ok ? outcome.value.next : 0;
      return next > firstOffset
        ? ''
        : `${ledger.name} at ${firstOffset} is not served: ${whyFailed(outcome)}`;
    });
  }
}
