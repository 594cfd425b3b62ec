// The faults that break a node halfway, and the ground truth that the checks compare the cluster with.
import { votingNodes } from '../../../src/catalog/members.ts';
import { SECOND_US, type Site } from '../operator/site.ts';

const SYNCS = ['sync', 'syncDirectory'];
const WRITES = [...SYNCS, 'write', 'writeNow', 'truncate', 'makeDirectory', 'rename', 'unlink'];

export const DISK_FAULTS = ['hung syncs', 'hung disk', 'slow syncs', 'failing syncs', 'failing writes'];
export const PATH_FAULTS = ['cut', 'one-way cut', 'blocked port'];

export class Faults {
  /** When a fault last began or ended. */
  changedUs = 0;
  /** The kind of each disk fault, by node. */
  readonly disks = new Map();
  /** Nodes whose failing disk has not been written to yet, so that they cannot know of the fault. */
  readonly unusedDisks = new Set();
  /** Pairs of nodes. */
  paths = [];
  /** Nodes whose replicas may have stopped after a disk error. A restart resumes them. */
  readonly needRestart = new Set();
  readonly #site: Site;
  #undo: (() => void)[] = [];

  constructor(site: Site) {
    this.#site = site;
  }

  breakDisk(node, kind: string): void {
    this.#note(`${node.name} has ${kind}`);
    this.disks.set(node, kind);
    if (kind.startsWith('failing')) {
      const calls = kind === 'failing syncs' ? SYNCS : WRITES;
      this.needRestart.add(node);
      this.unusedDisks.add(node);
      const fail = ({ call }) => {
        if (!calls.includes(call)) return null;
        this.unusedDisks.delete(node);
        return 'EIO';
      };
      this.#undo.push(node.disk.fail(fail));
    } else if (kind === 'slow syncs') {
      this.delaySyncs(node, this.#site.prng.between(4, 12) * SECOND_US);
    } else {
      const waiting = [];
      node.delayDisk = ({ call }, proceed) =>
        (kind === 'hung disk' || SYNCS.includes(call)) && waiting.push(proceed) > 0;
      this.#undo.push(() => {
        node.delayDisk = null;
        for (const proceed of waiting) proceed();
      });
    }
  }

  /** Makes each sync take about `delayUs`. The disk does not count as broken. */
  delaySyncs(node, delayUs: number): void {
    const { scheduler, prng } = this.#site;
    node.delayDisk = ({ call }, proceed) => {
      if (SYNCS.includes(call)) scheduler.after(delayUs + prng.next(delayUs / 10), proceed);
      return SYNCS.includes(call);
    };
    this.#undo.push(() => {
      node.delayDisk = null;
    });
  }

  breakPath(from, to, kind: string): void {
    const { network } = this.#site;
    this.#note(`${kind} from ${from.name} to ${to.name}`);
    this.paths.push([from, to]);
    if (kind === 'blocked port') network.blockPort(from.name, to.name);
    else network.partition([from.name], [to.name], kind === 'cut' ? 'both' : 'toRight');
  }

  kill(node): void {
    this.#note(`${node.name} dies`);
    node.crash({ mode: this.#site.prng.pick(['process', 'power']) });
    this.needRestart.delete(node);
    this.#undo.push(() => node.start());
  }

  pause(node): void {
    this.#note(`${node.name} is paused`);
    node.pause(false);
    this.#undo.push(() => node.resume());
  }

  heal(): void {
    this.#note('all faults end');
    for (const undo of this.#undo.splice(0)) undo();
    this.#site.network.heal();
    this.disks.clear();
    this.unusedDisks.clear();
    this.paths = [];
  }

  async restartFailedNodes(): Promise<void> {
    for (const node of this.needRestart) {
      await this.#site.stop(node);
      node.start();
      this.needRestart.delete(node);
      this.#note(`${node.name} was restarted`);
    }
  }

  get liveNodes() {
    return this.#site.members.filter(({ node, process }) => node !== null && process.awake);
  }

  reaches(a, b): boolean {
    return a === b || !this.paths.some((pair) => pair.includes(a) && pair.includes(b));
  }

  /** Whether a majority of the log's voters can sync, and one of them reaches every live node. */
  mustServe(log): boolean {
    const live = this.liveNodes;
    const voters = votingNodes(log);
    const working = live.filter(
      (node) => voters.includes(node.nodeId) && !this.disks.has(node) && !this.needRestart.has(node),
    );
    const hasHub = working.some((hub) => live.every((node) => this.reaches(hub, node)));
    return hasHub && working.length * 2 > voters.length;
  }

  #note(text: string): void {
    this.changedUs = this.#site.scheduler.nowUs;
    this.#site.say(text);
  }
}
