// Manages a node's bucket from startup to shutdown: takes over the bucket, provides the node's `offsite`
// port, and runs the shipper and the compactor. The node starts on the data directory after
// `BucketOwner.start` has resolved.
import { DiskError } from '../../index/disk.ts';
import { ACTIVE_VERSION_MIN } from '../../node/active-version.ts';
import { readIdentity, versionOf, withBallast } from '../../node/identity.ts';
import type { Node } from '../../node/node.ts';
import type { Offsite } from '../../replica/offsite.ts';
import { ignoreError, ProtocolError } from '../../wire/errors.ts';
import { BucketError, DivergedError, EndedError, FencedError, OwnerActiveError } from './errors.ts';
import { releaseKey } from './format/objects.ts';
import { isDeleted } from './ledger.ts';
import { hasUnknownEnd, type Inventory, takeInventory } from './local/inventory.ts';
import type { NoteFile } from './local/note.ts';
import { describeGap, findUnshippedGaps, GAP_REMEDY } from './local/unshipped-gap.ts';
import type { BucketOptions, BucketPorts } from './ports.ts';
import type { Chain } from './read/chain.ts';
import { INCOMING } from './read/fill.ts';
import { repairAtStartup } from './repair/startup.ts';
import { RETRY_BRIEFLY, RETRY_FOREVER, type RetryPolicy, Requests, Traffic } from './requests.ts';
import {
  type LastOwned,
  lastOwnedOf,
  NEVER_OWNED,
  readMarker,
  removeMarker,
  STANDBY_FILE,
  writeMarker,
} from './standby/marker.ts';
import { Responder } from './standby/responder.ts';
import { SIGNAL_BYTES } from './standby/signals.ts';
import { Standby } from './standby/standby.ts';
import { examine } from './start/examine.ts';
import type { LocalDirectory } from './start/standing.ts';
import { checkStore } from './start/store-check.ts';
import { fillAndFence, resume, type Takeover } from './start/takeover.ts';
import { settleTime } from './start/time.ts';
import type { BucketStatus, UnshippedLog } from './status.ts';
import { StoreError } from './store.ts';
import { BucketCompactor } from './compaction/compactor.ts';
import { PackWriter } from './write/pack-writer.ts';
import { Shipper } from './write/shipper.ts';
import { Tracker } from './write/tracker.ts';

const STOPPING = 'the node is shutting down';
const RELEASE_ATTEMPTS = 4;

interface Running {
  readonly writer: PackWriter;
  readonly shipper: Shipper;
  readonly compactor: BucketCompactor;
  readonly responder: Responder;
}

export class BucketOwner {
  /** Called once when this node loses ownership of the bucket. The node acks nothing from then on. */
  onFenced: (reason: string) => void = () => {};
  /** Called when a standby needs the prefix more than this node. The caller shuts the node down. */
  onHandOver: () => void = () => {};
  /** Called when `start` begins to wait as a standby. */
  onStandby: () => void = () => {};
  /** Reports whether a client has a request or a subscription open. */
  hasOpenRequests: () => boolean = () => false;
  /** The next owner on this directory must start as a standby. */
  mustStandBy = false;
  /** The reason why this node no longer owns the bucket, or null if it still does as far as it knows. */
  fencedReason: string | null = null;
  readonly #ports: BucketPorts;
  readonly #options: BucketOptions;
  readonly #traffic: Traffic;
  readonly #tracker: Tracker;
  /** Null until this node has written its fence. */
  #running: Running | null = null;
  #node: Node | null = null;
  /** Null until the directory's logs are tracked. */
  #nodeId: string | null = null;
  #activeVersion = ACTIVE_VERSION_MIN;
  #isHurried = false;
  #note: NoteFile | null = null;
  /** Null unless `start` is standing by. */
  #standby: Standby | null = null;
  #lastOwned: LastOwned = NEVER_OWNED;
  /** True once the standby marker file is written. An operator can force a takeover by deleting the file. */
  #isMarked = false;
  #marking: Promise<void> = Promise.resolve();
  /** True if the node that took over the bucket may lack entries that this node has uploaded. */
  #hasDiverged = false;
  #hasNewClient = false;
  #handovers = 0;
  #releasedPack: number | null = null;

  constructor(ports: BucketPorts, options: BucketOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#traffic = new Traffic(ports);
    this.#tracker = new Tracker(ports, options, this.#traffic);
  }

  /** The `offsite` port to pass to the node. */
  get offsite(): Offsite {
    return this.#tracker;
  }

  /**
   * Takes over the bucket. Waits while it is unreachable, unless this directory last owned it in ack mode
   * `disk`. A directory that lost the bucket to another node starts as a standby. Rejects with BucketError,
   * IdentityError, DiskError or the preflight's error, and with EndedError after `end`.
   */
  async start(): Promise<void> {
    const local = await examine(this.#ports);
    this.#note = local.note;
    const marker = this.#options.isPooled ? null : await readMarker(local.disk, local.note);
    this.#isMarked = marker !== null;
    this.#lastOwned = marker ?? NEVER_OWNED;
    this.#handovers = marker?.handovers ?? 0;
    try {
      if (this.#isMarked || this.#options.startsAsStandby) return await this.#standBy(local);
      const needsBucket = !this.#mayStartAlone(local) || local.inventory.faults.length > 0;
      await this.#takeOver(local, needsBucket ? RETRY_FOREVER : RETRY_BRIEFLY, null);
    } catch (error) {
      if (error instanceof StoreError) return this.#startAlone(local, error);
      if (error instanceof FencedError) await this.#fail(error);
      throw error;
    }
  }

  /** Reports that a client has sent a request, which a standby rejects. */
  noteClient(): void {
    this.#standby?.clientRejected();
    this.#hasNewClient = true;
  }

  /** Connects the owner to the node. Call it after the node has started. */
  attach(node: Node): void {
    this.#node = node;
    const traffic = this.#traffic;
    node.context.memoryBudget.addHolder('bucket', {
      // The parts of an object stay in memory until the encoded object has been uploaded.
      get bytes(): number {
        return 2 * traffic.uploadingBytes;
      },
    });
    this.#keepTime();
    this.#openLogsWithoutStart();
  }

  get status(): BucketStatus {
    const [tracker, standby] = [this.#tracker, this.#standby];
    const { requests, errors, sentBytes, lastError } = this.#traffic;
    const isUnreachable = tracker.isUnreachable || this.#running === null;
    const [gap] = tracker.gaps;
    return {
      url: this.#ports.store.url,
      ack: this.#options.ack,
      state: this.fencedReason !== null || standby !== null ? 'fenced' : isUnreachable ? 'away' : 'ok',
      standby: standby && (standby.blockedReason === null ? 'waiting' : 'blocked'),
      lagSeconds: Math.round(tracker.lagMs) / 1000,
      lastPack: this.#running?.writer.ledger.number ?? 0,
      lastBase: this.#running?.compactor.base?.number ?? 0,
      requests: { ...requests },
      errors,
      sentBytes,
      missingObjects: this.#running?.compactor.missingObjects ?? 0,
      repairs: this.#running?.compactor.repairs ?? 0,
      undeletedObjects: this.#running?.compactor.undeletedObjects ?? 0,
      problem:
        this.fencedReason ??
        standby?.blockedReason ??
        this.#running?.shipper.readError ??
        lastError ??
        (gap ? `${describeGap(gap)}: stop the node, and ${GAP_REMEDY}` : ''),
    };
  }

  /** The logs whose latest changes may not be in the bucket yet. */
  get unshipped(): UnshippedLog[] {
    const { ledger } = this.#running?.writer ?? {};
    return this.#tracker.unshipped.flatMap((uid) => {
      const [log, stored] = [this.#tracker.logs.get(uid), ledger?.find(uid)];
      const name = (log ?? stored)?.descriptor.name;
      return name === undefined ? [] : [{ log: name, fromOffset: stored?.end.nextOffset ?? null }];
    });
  }

  /** Uploads without waiting for the interval from now on, and retries failed requests immediately. */
  hurry(): void {
    this.#isHurried = true;
    this.#running?.responder.end();
    this.#running?.shipper.hurry();
    this.#traffic.hurry();
  }

  /** Resolves when everything on disk is in the bucket, or when `end` is called. */
  async flush(): Promise<void> {
    this.hurry();
    if (this.#tracker.unshipped.length > 0) await this.#tracker.confirm().catch(ignoreError(ProtocolError));
  }

  /** Whether the bucket lacks objects that only this node can replace. After a takeover, the successor can. */
  get needsRepair(): boolean {
    return this.fencedReason === null && this.#running?.compactor.needsRepair === true;
  }

  /**
   * After the node has stopped: uploads the rest, checks and repairs the bucket, releases the prefix and writes a
   * base. Resolves early at `end`, which the caller plans for the monotonic time `deadlineMs`.
   */
  async finish(deadlineMs = Infinity): Promise<void> {
    await this.flush();
    const leftMs = Math.max(0, deadlineMs - this.#ports.clock.monotonicMs());
    if (!this.#options.isPooled) await this.#running?.compactor.auditAndRepair(leftMs / 2);
    await this.release();
    await this.#running?.compactor.writeLast();
    // Tell standbys again to take over: `writeLast` may have uploaded a repair, and any upload invalidates
    // the earlier signal.
    await this.release();
    if (this.mustStandBy) await this.#mark();
    await this.#note?.settled();
  }

  /** Tells standbys to take over, if the bucket has everything. The node must acknowledge nothing afterwards. */
  async release(): Promise<void> {
    const tracker = this.#tracker;
    const pack = this.#running?.writer.ledger.number;
    const isComplete = tracker.unshipped.length === 0 && this.#running?.compactor.needsRepair === false;
    if (this.#options.isPooled || tracker.hasEnded || !isComplete || pack === this.#releasedPack) return;
    this.#releasedPack = pack!;
    try {
      // An unreachable bucket must not delay the shutdown. A standby then takes over after its probe.
      await new Requests(this.#traffic, (failures) => failures < RELEASE_ATTEMPTS).create(
        releaseKey(pack!),
        SIGNAL_BYTES,
      );
    } catch (error) {
      if (!(error instanceof EndedError || error instanceof StoreError)) throw error;
    }
  }

  /** Stops all requests. Writes that wait for the bucket fail, and their outcome is unknown. */
  end(reason = STOPPING): void {
    this.#tracker.end(reason);
    this.#traffic.end();
    this.#running?.shipper.hurry();
    this.#running?.compactor.end();
    this.#running?.responder.end();
    this.#standby?.end();
  }

  /** Polls as a standby until a takeover succeeds. */
  async #standBy(local: LocalDirectory): Promise<void> {
    const { disk, store, logEvent } = this.#ports;
    const standby = new Standby({
      ports: this.#ports,
      traffic: this.#traffic,
      pollMs: this.#options.limits.pollMs,
      ownPack: this.#lastOwned.pack,
      isForced: async () => this.#isMarked && !(await disk.exists(STANDBY_FILE)),
    });
    this.#standby = standby;
    this.onStandby();
    logEvent('info', 'standing by', { bucket: store.url });
    for (;;) {
      const afterPack = await standby.wait();
      try {
        await this.#takeOver(local, RETRY_FOREVER, afterPack);
        this.#standby = null;
        this.mustStandBy = false;
        return await standby.deleteProbe();
      } catch (error) {
        if (!(error instanceof OwnerActiveError)) throw error;
        logEvent('info', 'standing by', { bucket: store.url, reason: error.message });
      }
      await disk.removeTree(INCOMING);
      await this.#mark();
      await standby.pause();
    }
  }

  async #takeOver(found: LocalDirectory, retryPolicy: RetryPolicy, afterPack: number | null): Promise<void> {
    const local = await repairAtStartup(this.#takeover(found, retryPolicy, afterPack));
    const takeover = this.#takeover(local, retryPolicy, afterPack);
    const kept = await this.#resume(takeover, () => local.inventory.logs);
    const isFilled = kept === null;
    const chain = kept ?? (await fillAndFence(this.#takeover(local, RETRY_FOREVER, afterPack)));
    this.#lastOwned = NEVER_OWNED;
    await removeMarker(this.#ports.disk);
    await settleTime(this.#ports, isFilled ? (chain.base?.time ?? null) : null, chain.ledger);
    const inventory = isFilled ? await takeFilled(this.#ports) : local.inventory;
    await this.#track(inventory);
    if (!isFilled) this.#reportUnknownEnds(local, chain);
    this.#withholdLogsWithGaps(inventory, chain);
    const running = this.#own(chain, local.note, inventory);
    // Startup waits for the backlog to be uploaded, unless the node acknowledges from its disk and the bucket
    // already records that mode.
    if (isFilled || !this.#mayStartAlone(local)) {
      await running.shipper.firstRound();
      await local.note.update({ isShipped: true, mayStartAlone: this.#options.ack === 'disk' });
    }
    this.#ports.logEvent('info', 'bucket taken over', {
      bucket: this.#ports.store.url,
      owner: chain.ledger.writer,
      pack: chain.ledger.number,
      logs: chain.ledger.logs.size,
      directory: isFilled ? 'filled' : 'kept',
    });
    void this.#untilEnded(this.#run(running));
  }

  #reportUnknownEnds({ inventory }: LocalDirectory, { ledger }: Chain): void {
    for (const { descriptor, readableEnd } of inventory.logs.filter(hasUnknownEnd)) {
      const storedEnd = ledger.logs.get(descriptor.uid)?.end.nextOffset ?? 0;
      this.#ports.logEvent('error', 'log is not uploaded', {
        log: descriptor.name,
        reason:
          `its end is unknown: it is readable up to offset ${readableEnd}, the bucket has it up to offset ` +
          `${storedEnd}, and later records may have been acknowledged`,
      });
    }
  }

  /** Throws BucketError if acks wait for the bucket, because a log with a gap could then acknowledge nothing. */
  #withholdLogsWithGaps({ logs }: Inventory, { ledger }: Chain): void {
    for (const gap of findUnshippedGaps(logs, ledger)) {
      const reason = describeGap(gap);
      if (this.#tracker.holdsAcks) throw new BucketError(`${reason}: ${GAP_REMEDY}`);
      if (this.#tracker.withhold(gap))
        this.#ports.logEvent('error', 'missing segments block an upload', { log: gap.log, reason });
    }
  }

  #mayStartAlone({ note }: LocalDirectory): boolean {
    return this.#options.ack === 'disk' && note.current?.mayStartAlone === true;
  }

  #takeover(local: LocalDirectory, retryPolicy: RetryPolicy, afterPack: number | null): Takeover {
    const requests = new Requests(this.#traffic, retryPolicy);
    return {
      ports: this.#ports,
      options: this.#options,
      requests,
      local,
      afterPack,
      lastOwned: this.#lastOwned,
    };
  }

  async #resume(takeover: Takeover, logs: () => Inventory['logs']): Promise<Chain | null> {
    await checkStore(takeover.requests);
    return resume(takeover, logs);
  }

  async #startAlone(local: LocalDirectory, { message }: StoreError): Promise<void> {
    this.#ports.logEvent('warn', 'starting without the bucket', {
      reason: message,
      effect: 'records are acked from the disk, and shipped once the bucket answers',
      remedy: 'check the network, the credentials and their permissions with "sidelog bucket check"',
    });
    await this.#options.preflight?.(
      local.inventory.logs.map(({ descriptor }) => descriptor),
      false,
    );
    await this.#track(local.inventory);
    const connect = async (): Promise<never> => {
      // The node already serves its logs, so the preflight has nothing more to check.
      const takeover = {
        ...this.#takeover(local, RETRY_FOREVER, null),
        options: { ...this.#options, preflight: undefined },
      };
      const chain = await this.#resume(takeover, () =>
        this.#tracker.captureAll().filter((log) => !isDeleted(log)),
      );
      if (chain === null)
        throw new FencedError('another node has written to the bucket while it was out of reach');
      this.#reportUnknownEnds(local, chain);
      this.#withholdLogsWithGaps(local.inventory, chain);
      return this.#run(this.#own(chain, local.note, local.inventory));
    };
    void this.#untilEnded(connect());
  }

  async #track({ logs, trash }: Inventory): Promise<void> {
    const identity = await readIdentity(this.#ports.disk);
    this.#nodeId = identity.nodeId;
    this.#activeVersion = versionOf(identity);
    this.#tracker.add([...logs, ...trash]);
  }

  /** Creates the pack writer, the compactor and the shipper. Call it after the fence is written. */
  #own({ ledger, base, losses }: Chain, note: NoteFile, { trash }: Inventory): Running {
    const [ports, options, traffic, tracker] = [this.#ports, this.#options, this.#traffic, this.#tracker];
    // Mark logs that are in the bucket but no longer on the disk as removed.
    for (const uid of ledger.withTrash().keys()) if (!tracker.logs.has(uid)) tracker.changed(uid, null);
    // An old directory must not upload a deleted log that a later owner has removed or undeleted.
    for (const { descriptor } of trash)
      if (ledger.find(descriptor.uid) === undefined) tracker.purged(descriptor.uid);
    const writer = new PackWriter(new Requests(traffic, RETRY_FOREVER), ledger);
    const compactor = new BucketCompactor({ ports, limits: options.limits, traffic, tracker, ledger, base });
    compactor.onFailure = () => this.#openLogsWithoutStart();
    if (losses.length > 0) compactor.repair(losses);
    const activeVersion = (): number => this.#node?.directory.activeVersion.current ?? this.#activeVersion;
    const shipper = new Shipper({
      ports,
      options,
      traffic,
      tracker,
      writer,
      compactor,
      note,
      nodeId: this.#nodeId!,
      activeVersion,
    });
    const responder = new Responder({
      ports,
      traffic,
      tracker,
      writer,
      shipper,
      pollMs: options.limits.pollMs,
      handovers: this.#handovers,
      pollClients: () => this.#pollClients(),
      needsRepair: () => compactor.needsRepair,
      handOver: () => this.#handOver(),
    });
    this.#running = { writer, shipper, compactor, responder };
    if (this.#isHurried) shipper.hurry();
    this.#keepTime();
    return this.#running;
  }

  /** A base may need a log's missing oldest segments, and only an open log repairs them. */
  #openLogsWithoutStart(): void {
    if (this.#node === null || this.#isHurried) return;
    const { replicas } = this.#node;
    for (const slot of replicas.slots()) {
      if (this.#tracker.logs.get(slot.uid)?.lacksStart) void replicas.opener.open(slot);
    }
  }

  #pollClients(): boolean {
    // A node that is still starting cannot have clients yet, so that time does not count as idle.
    const hasClients = this.#hasNewClient || this.#node === null || this.hasOpenRequests();
    this.#hasNewClient = false;
    return hasClients;
  }

  #keepTime(): void {
    if (this.#node === null || this.#running === null) return;
    const { clock, ages } = this.#node.context;
    this.#running.compactor.time = () => ({ clock: clock.store(), ages: ages.store() });
    this.#running.compactor.onWork();
  }

  /** Starts compaction and runs the upload loop. The promise never resolves; it rejects when uploads end. */
  #run({ shipper, compactor, responder }: Running): Promise<never> {
    compactor.begin();
    if (!this.#options.isPooled && !this.#isHurried) void this.#untilEnded(responder.run());
    return shipper.run();
  }

  async #untilEnded(work: Promise<unknown>): Promise<void> {
    try {
      await work;
    } catch (error) {
      if (error instanceof EndedError || this.#tracker.hasEnded) return;
      if (!(error instanceof BucketError || error instanceof DiskError)) throw error;
      // A successor is expected after a release.
      const isExpected = this.#releasedPack === this.#running?.writer.ledger.number;
      if (isExpected && !(error instanceof DivergedError)) this.end();
      else await this.#fail(error);
    }
  }

  async #fail(error: Error): Promise<void> {
    this.fencedReason = error.message;
    this.#handovers = 0;
    this.#hasDiverged = error instanceof DivergedError;
    this.end(`this node is out of service: ${error.message}`);
    if (error instanceof FencedError) await this.#mark();
    this.onFenced(error.message);
  }

  async #handOver(): Promise<void> {
    this.#running!.responder.end();
    this.#handovers++;
    await this.#mark();
    this.onHandOver();
  }

  /** Writes the file that marks the directory as a standby. On a disk error, only `mustStandBy` is set. */
  #mark(): Promise<void> {
    if (this.#options.isPooled) return Promise.resolve();
    this.mustStandBy = true;
    const { disk } = this.#ports;
    const write = async (): Promise<void> => {
      const lastOwned = this.#running === null ? this.#lastOwned : lastOwnedOf(this.#running.writer.ledger);
      await withBallast(disk, () =>
        writeMarker(
          disk,
          this.#note!,
          this.#hasDiverged ? NEVER_OWNED : { ...lastOwned, handovers: this.#handovers },
        ),
      );
      this.#isMarked = true;
    };
    this.#marking = this.#marking.then(write).catch(ignoreError(DiskError));
    return this.#marking;
  }
}

/**
 * Takes the inventory after a download. An unreadable log is an error here, because it would otherwise be
 * treated as deleted.
 */
async function takeFilled(ports: BucketPorts): Promise<Inventory> {
  const inventory = await takeInventory(ports);
  const fault = inventory.faults[0] ?? (inventory.logs.some(hasUnknownEnd) ? 'its end is unknown' : null);
  if (fault === null) return inventory;
  throw new BucketError(`a log that came from it cannot be read (${fault})`);
}
