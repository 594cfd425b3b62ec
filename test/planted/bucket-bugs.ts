// Planted bugs against what a bucket promises. The simulations `--bucket` and `--rollouts` must find each.
import type { Patch } from './plant.ts';

/** `replace` may name what was found as `$`. */
function at(file: string, find: string, replace: string): Patch {
  return { file: `src/${file}`, find, replace: replace.split('$').join(find) };
}

export const bucketBugs: readonly Patch[] = [
  at('replica/group/group.ts', 'this.#offsite?.holdsAcks !== true', "($ || MUT('acked-before-its-pack'))"),
  at('replica/group/group.ts', 'this.#offsite?.holdsAcks === true', "$ && !MUT('read-without-the-bucket')"),
  at('replica/offsite.ts', 'if (offsite.holdsAcks)', "if (!MUT('change-acked-before-its-pack')) $"),
  at(
    'features/bucket/owner.ts',
    'await running.shipper.firstRound();',
    "if (!MUT('served-before-shipped')) $",
  ),
  at(
    'features/bucket/write/tracker.ts',
    'log.storedIndex < entries.durableIndex',
    "$ && !MUT('served-before-shipped')",
  ),
  at(
    'features/bucket/requests.ts',
    'store.get(key)',
    "$.catch((error) => { if (MUT('failed-get-is-absent')) return null; throw error; })",
  ),
  at('features/bucket/requests.ts', 'found.equals(bytes)', "$ || MUT('taken-key-counts-as-own')"),
  at(
    'features/bucket/requests.ts',
    'store.create(key, bytes)',
    "$.catch((error) => { if (MUT('unknown-create-counts-as-done')) return 'created'; throw error; })",
  ),
  at('features/bucket/owner.ts', 'await checkStore(takeover.requests);', "if (!MUT('store-not-tested')) $"),
  at(
    'features/bucket/start/store-check.ts',
    'const results = await',
    "if (MUT('racing-creates-not-tested')) { await create(0); await traffic.pause(3); return (await create(1)) === 'created' ? 'overwritten' : null; } $",
  ),
  at(
    'features/bucket/write/consistent-cut.ts',
    'writer.write(gathered, null)',
    "MUT('unfinished-moment-applied') && !changesLogs(changes) ? writer.write(gathered, changes).then(() => void writer.beginCut()) : $",
  ),
  at('features/bucket/start/fence.ts', 'chain.confirm()', "MUT('bases-not-listed-again') || $"),
  at(
    'features/bucket/read/chain.ts',
    'this.#writers.get(newest) !== base.writer',
    "$ && !MUT('any-newer-base-believed')",
  ),
  at('features/bucket/read/chain.ts', 'this.base = base;', "if (!MUT('older-base-kept')) $"),
  // The audit would repair the damage that this bug does.
  at(
    'features/bucket/compaction/compactor.ts',
    'async #audit(): Promise<void> {',
    "$ if (MUT('older-base-kept')) return;",
  ),
  at('features/bucket/compaction/sweep.ts', 'pack.size !== FENCE_SIZE', "($ || MUT('fences-deleted'))"),
  at(
    'features/bucket/compaction/compactor.ts',
    'await tracker.confirm(); this.#confirmed',
    "if (!MUT('deleted-without-owning')) $",
  ),
  at(
    'features/bucket/compaction/sweep.ts',
    'numberOf(key) <= number;',
    "numberOf(key) <= number + Number(MUT('packs-above-the-base-deleted'));",
  ),
  at(
    'features/bucket/compaction/sweep.ts',
    '!named.has(run.key)',
    "(MUT('named-runs-deleted') ? numberOf(run.key) < number : $)",
  ),
  at(
    'features/bucket/format/objects.ts',
    'CHECK.test(key)',
    "$ || (MUT('foreign-checks-deleted') && key.startsWith(CHECKS))",
  ),
  at('node/logs/replicas.ts', 'this.trash.keeps(descriptor)', "$ && !MUT('trash-not-kept')"),
  at('node/logs/trash.ts', 'offsite?.purged(entry.uid);', "if (!MUT('purged-log-kept')) $"),
  at(
    'features/bucket/compaction/base-plan.ts',
    '!continued.has(log)',
    "$ && !MUT('run-of-purged-log-reused')",
  ),
  at(
    'features/bucket/compaction/base-plan.ts',
    '...input.agingRuns]',
    "...(MUT('aging-runs-reused') ? [] : input.agingRuns)]",
  ),
  at(
    'features/bucket/compaction/erasure.ts',
    'numberOf(key) <= trimmedAt',
    "$ && !(MUT('old-versions-kept') && key.startsWith(PACKS))",
  ),
  at(
    'features/bucket/compaction/compactor.ts',
    '!this.#parts.tracker.hasErased',
    "($ && !MUT('versions-deleted-without-erasure'))",
  ),
  at('features/bucket/compaction/erasure.ts', '!named.has(key)', "($ || MUT('needed-versions-deleted'))"),
  at('features/bucket/start/takeover.ts', 'await renewUids(takeover', "if (!MUT('uids-kept-after-disk')) $"),
  at(
    'features/bucket/write/shipper.ts',
    "ack: tracker.withholdsAcked ? 'disk' : options.ack,",
    "ack: MUT('kind-of-ack-not-recorded') ? 'bucket' : tracker.withholdsAcked ? 'disk' : options.ack,",
  ),
  at(
    'features/bucket/start/standing.ts',
    'if (note.current === null || inventory.faults.length > 0) return false;',
    "$ if (MUT('any-directory-is-last-writer')) return logs.every((log) => log.endIndex >= (ledger.logs.get(log.descriptor.uid)?.end.index ?? 0));",
  ),
  at(
    'features/bucket/start/standing.ts',
    'note.current.changedAt < node.changedAt',
    "($ && !MUT('old-copy-is-last-writer'))",
  ),
  at('features/bucket/start/install.ts', 'if (isCovered ||', "$ MUT('unshipped-entries-removed') ||"),
  at(
    'features/bucket/start/standing.ts',
    'ledger.isUploading &&',
    "$ !MUT('unfinished-upload-taken-over') &&",
  ),
  at(
    'features/bucket/write/consistent-cut.ts',
    'if (snapshot !== null)',
    "if (!MUT('trimmed-log-without-snapshot')) $",
  ),
  at(
    'features/bucket/owner.ts',
    'if (this.#options.isPooled) return Promise.resolve();',
    "$ if (MUT('fenced-node-takes-over-again')) return Promise.resolve();",
  ),
  at('features/bucket/owner.ts', 'this.#releasedPack = pack!;', "if (MUT('prefix-not-released')) return; $"),
  at('features/bucket/standby/responder.ts', 'shipper.forcePack();', "if (!MUT('probe-not-answered')) $"),
  at('features/bucket/start/takeover.ts', 'number > afterPack', "$ && !MUT('standby-fences-any-pack')"),
  at(
    'features/bucket/standby/standby.ts',
    '(flags & OwnerFlag.ACKS_FROM_DISK) === 0',
    "$ || MUT('disk-owner-deposed')",
  ),
  at(
    'features/bucket/standby/standby.ts',
    '(flags & OwnerFlag.ANSWERS_PROBES) === 0',
    "$ && !MUT('old-release-deposed')",
  ),
  at('features/bucket/standby/responder.ts', 'tracker.isUnreachable', "$ || MUT('unused-owner-stays')"),
  at(
    'features/bucket/compaction/compactor.ts',
    'this.#cancelAudit = ports.setTimer',
    "if (!MUT('no-periodic-audit')) $",
  ),
  at(
    'features/bucket/owner.ts',
    'await this.#running?.compactor.auditAndRepair',
    "if (!MUT('no-audit-at-shutdown')) $",
  ),
  at(
    'features/bucket/compaction/compactor.ts',
    'this.missingObjects > 0 ? null',
    "!MUT('repair-reuses-runs') && $",
  ),
  at('features/bucket/write/pack-writer.ts', 'newer !== undefined', "$ && !MUT('expired-fence-trusted')"),
  at('features/bucket/write/pack-writer.ts', 'later === undefined', "$ || MUT('lower-fence-ignored')"),
  at('features/bucket/owner.ts', 'this.#hasDiverged ? NEVER_OWNED', "!MUT('diverged-entries-removed') && $"),
  at(
    'features/bucket/standby/standby.ts',
    'await this.#requestHandover();',
    "if (!MUT('handover-not-requested')) $",
  ),
  at('features/bucket/owner.ts', 'this.hasOpenRequests()', "($ && !MUT('open-requests-ignored'))"),
  at('features/bucket/owner.ts', 'this.#hasNewClient = false;', "if (!MUT('past-client-keeps-owner')) $"),
  at(
    'features/bucket/standby/responder.ts',
    'HANDOVER_BACKOFF ** handovers',
    "(MUT('handovers-without-backoff') ? 1 : $)",
  ),
  at(
    'features/bucket/standby/timed-signal.ts',
    '#slot(): number {',
    "$ if (MUT('signal-never-expires')) return 1;",
  ),
  at(
    'features/bucket/standby/responder.ts',
    'shipper.pauseUntil(this.#pausedUntilMs);',
    "if (!MUT('pause-ignored')) $",
  ),
  at('features/bucket/standby/responder.ts', 'PAUSE_CYCLE * ms', "(MUT('pauses-unlimited') ? ms : $)"),
  at('features/bucket/standby/responder.ts', '!tracker.holdsAcks', "($ && !MUT('disk-owner-pauses'))"),
  at('features/bucket/requests.ts', '!isArchived', "$ || MUT('archived-passes-audit')"),
  at(
    'features/bucket/requests.ts',
    '(await this.#read(key)) !== null',
    "MUT('archived-is-absent') ? (await this.#read(key)) instanceof Buffer : $",
  ),
  at(
    'features/bucket/owner.ts',
    'const leftMs =',
    "if (MUT('released-before-audit')) await this.release(); $",
  ),
  at('features/bucket/owner.ts', 'leftMs / 2', "MUT('audit-uses-all-grace') ? Infinity : $"),
  at(
    'features/bucket/compaction/deletion.ts',
    'this.firstError ??= error;',
    "if (MUT('failed-delete-stops-sweep')) throw error; $",
  ),
  at('features/bucket/read/fill.ts', 'const isAvailable =', "$ !MUT('local-entries-copied') &&"),
  at(
    'features/bucket/read/reused-entries.ts',
    '!local.bytes.equals(',
    "!MUT('reused-without-comparison') && $",
  ),
  at('features/bucket/read/chain.ts', 'unreadable.has(key)', "$ && !MUT('local-runs-unverified')"),
];
