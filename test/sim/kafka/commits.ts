// The offset commits of one consumer group, and the rules for its positions. Members only read forward, so a position
// that moves back shows that a stale member has stored it.
import { demand } from '../core/failure.ts';
import { metadataOf } from './group-requests.ts';

export interface Commit {
  readonly client: string;
  readonly log: string;
  readonly offset: number;
  readonly memberId: string;
  readonly generation: number;
  /** Whether the member has joined through the coordinator. */
  readonly isStamped: boolean;
  /** The client has owned the log without interruption since this time. */
  readonly ownedSinceMs: number;
  readonly sentMs: number;
  /** Infinity unless the commit was acknowledged. */
  ackedMs: number;
  hasResponse: boolean;
}

export class CommitHistory {
  hasBegunWithLeases = false;
  readonly #commits: Commit[] = [];
  /**
   * The commits that a member has abandoned before it sent another in the same generation. As in Kafka, such a commit
   * may arrive last, and the member that sent it is not stale.
   */
  readonly #overtaken = new Set<Commit>();

  add(commit: Commit): void {
    for (const earlier of this.#commits) {
      if (!earlier.isStamped && !earlier.hasResponse && earlier.generation === commit.generation)
        this.#overtaken.add(earlier);
    }
    this.#commits.push(commit);
  }

  /** Returns the log's acknowledged commits, in the order in which they were sent. */
  acknowledged(log: string): Commit[] {
    return this.#commits.filter((commit) => commit.log === log && commit.ackedMs < Infinity);
  }

  /** Checks a change of the stored position. */
  checkMove(log: string, from: number, to: number): void {
    demand(
      to >= from ||
        this.#overtakenOffsets(log).includes(to) ||
        this.#commits.some(
          (stored) => stored.log === log && stored.offset === from && this.#offsetsAfter(stored).includes(to),
        ),
      'position moved back',
      () => `the position in ${log} has moved from ${from} to ${to}`,
    );
  }

  /** Checks a position that was read after `commit` was acknowledged. */
  checkRead(commit: Commit, position: number): void {
    const { log, offset } = commit;
    demand(
      position >= Math.min(offset, ...this.#overtakenOffsets(log), ...this.#offsetsAfter(commit)),
      'position moved back',
      () => `the position in ${log} is ${position}, after a commit of ${offset}`,
    );
  }

  /** Checks that metadata belongs to its offset. A node may omit it until it has learned of the upgrade. */
  checkMetadata(log: string, position: number, metadata: string): void {
    const mayBeEmpty = position < 0 || this.hasBegunWithLeases;
    demand(
      metadata === '' ? mayBeEmpty : metadata === metadataOf(position),
      'commit metadata',
      () => `the position ${position} in ${log} has the metadata "${metadata}"`,
    );
  }

  /**
   * Checks that no member commits after another one has taken its log. Without a coordinator, a new leader knows no
   * leases, and may grant the log to either of them.
   */
  checkLeases(log: string, electionsMs: readonly number[]): void {
    const commits = this.acknowledged(log);
    for (const commit of commits) {
      const rival = commits.findLast(
        ({ client, sentMs, ackedMs }) =>
          client !== commit.client && sentMs > commit.ownedSinceMs && ackedMs < commit.sentMs,
      );
      if (rival === undefined) continue;
      const hasLeases = !commit.isStamped || !rival.isStamped;
      demand(
        hasLeases && electionsMs.some((ms) => ms >= rival.sentMs && ms <= commit.ackedMs),
        'commit without lease',
        () =>
          `${commit.client} has committed ${commit.offset} in ${log} after ${rival.client} had taken over`,
      );
    }
  }

  /** Under a coordinator, only an unacknowledged commit of the same member may replace a later one of its generation. */
  #offsetsAfter(stored: Commit): number[] {
    const mayFollow = ({ memberId, generation, ackedMs }: Commit): boolean =>
      memberId === stored.memberId && generation >= stored.generation && ackedMs === Infinity;
    return this.#commits.flatMap((commit) =>
      commit.log === stored.log && commit.isStamped && mayFollow(commit) ? commit.offset : [],
    );
  }

  #overtakenOffsets(log: string): number[] {
    return [...this.#overtaken].flatMap((commit) => (commit.log === log ? commit.offset : []));
  }
}
