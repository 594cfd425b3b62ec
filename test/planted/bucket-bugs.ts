// Planted bugs against what a bucket promises. The worlds of `--bucket` must show every one.
import type { Patch } from './plant.ts';

/** `replace` may name what was found as `$`. */
function at(file: string, find: string, replace: string): Patch {
  return { file: `src/${file}`, find, replace: replace.split('$').join(find) };
}

export const bucketBugs: readonly Patch[] = [
  at('replica/group/group.ts', 'this.#offsite?.holdsAcks !== true', "($ || MUT('acked-before-its-pack'))"),
  at('replica/group/group.ts', 'this.#offsite?.holdsAcks === true', "$ && !MUT('read-without-the-bucket')"),
  at('replica/offsite.ts', 'if (offsite.holdsAcks)', "if (!MUT('change-acked-before-its-pack')) $"),
  at('bucket/owner.ts', 'await shipper.round();', "if (!MUT('served-before-shipped')) $"),
  at(
    'bucket/write/tracker.ts',
    'log.storedIndex < entries.durableIndex',
    "$ && !MUT('served-before-shipped')",
  ),
  at(
    'bucket/requests.ts',
    'store.get(key)',
    "$.catch((error) => { if (MUT('failed-get-is-absent')) return null; throw error; })",
  ),
  at('bucket/requests.ts', 'found.equals(bytes)', "$ || MUT('taken-key-counts-as-own')"),
  at(
    'bucket/requests.ts',
    'store.create(key, bytes)',
    "$.catch((error) => { if (MUT('unknown-create-counts-as-done')) return 'created'; throw error; })",
  ),
  at('bucket/owner.ts', 'await checkStore(takeover.requests);', "if (!MUT('store-not-tested')) $"),
  at(
    'bucket/start/store-check.ts',
    'const results = await',
    "if (MUT('racing-creates-not-tested')) { await create(0); await traffic.pause(3); return (await create(1)) === 'created' ? 'overwritten' : ''; } $",
  ),
  at(
    'bucket/write/moment.ts',
    'writer.write(gathered, null)',
    "MUT('unfinished-moment-applied') && !changesLogs(changes) ? writer.write(gathered, changes).then(() => void writer.beginMoment()) : $",
  ),
  at('bucket/start/fence.ts', 'chain.confirm()', "MUT('bases-not-listed-again') || $"),
  at(
    'bucket/read/chain.ts',
    'this.#writers.get(newest) !== base.writer',
    "$ && !MUT('any-newer-base-believed')",
  ),
  at('bucket/read/chain.ts', 'this.base = base;', "if (!MUT('older-base-kept')) $"),
  at('bucket/tidy/sweep.ts', 'pack.size !== FENCE_SIZE', "($ || MUT('fences-deleted'))"),
  at('bucket/tidy/tidier.ts', 'await tracker.confirm();', "if (!MUT('deleted-without-owning')) $"),
  at(
    'bucket/tidy/sweep.ts',
    'numberOf(key) <= number;',
    "numberOf(key) <= number + Number(MUT('packs-above-the-base-deleted'));",
  ),
  at(
    'bucket/tidy/sweep.ts',
    '!named.has(run.key)',
    "(MUT('named-runs-deleted') ? numberOf(run.key) < number : $)",
  ),
  at('bucket/start/takeover.ts', "ledger.node?.ack === 'disk'", "$ && !MUT('uids-kept-after-disk')"),
  at(
    'bucket/write/shipper.ts',
    'ack: options.ack,',
    "ack: MUT('kind-of-ack-not-recorded') ? 'bucket' : options.ack,",
  ),
  at(
    'bucket/start/standing.ts',
    'if (note.current === null || inventory.faults.length > 0) return false;',
    "$ if (MUT('any-directory-is-last-writer')) return logs.every((log) => log.endIndex >= (ledger.logs.get(log.descriptor.uid)?.end.index ?? 0));",
  ),
  at(
    'bucket/start/standing.ts',
    'note.current.changedAt < node.changedAt',
    "($ && !MUT('old-copy-is-last-writer'))",
  ),
  at('bucket/start/install.ts', 'if (isCovered ||', "$ MUT('unshipped-entries-removed') ||"),
  at('bucket/start/standing.ts', 'ledger.isUploading &&', "$ !MUT('unfinished-upload-taken-over') &&"),
  at('bucket/write/moment.ts', 'if (snapshot !== null)', "if (!MUT('trimmed-log-without-snapshot')) $"),
];
