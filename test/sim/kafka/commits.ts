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
  /** The client has owned the log without interruption since this time. */
  readonly ownedSinceMs: number;
  readonly sentMs: number;
  /** Infinity unless the commit was acknowledged. */
  ackedMs: number;
}

export class CommitHistory {
  readonly #commits: Commit[] = [];

  add(commit: Commit): void {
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
      position >= Math.min(offset, ...this.#offsetsAfter(commit)),
      'position moved back',
      () => `the position in ${log} is ${position}, after a commit of ${offset}`,
    );
  }

  /** Checks that metadata belongs to its offset. */
  checkMetadata(log: string, position: number, metadata: string): void {
    demand(
      metadata === '' ? position < 0 : metadata === metadataOf(position),
      'commit metadata',
      () => `the position ${position} in ${log} has the metadata "${metadata}"`,
    );
  }

  /** Checks that no member commits after another one has taken its log. */
  checkOwners(log: string): void {
    const commits = this.acknowledged(log);
    for (const commit of commits) {
      const rival = commits.findLast(
        ({ client, sentMs, ackedMs }) =>
          client !== commit.client && sentMs > commit.ownedSinceMs && ackedMs < commit.sentMs,
      );
      demand(
        rival === undefined,
        'commit after takeover',
        () =>
          `${commit.client} has committed ${commit.offset} in ${log} after ${rival!.client} had taken over`,
      );
    }
  }

  /** Only an unacknowledged commit of the same member may replace a later one of its generation. */
  #offsetsAfter(stored: Commit): number[] {
    const mayFollow = ({ memberId, generation, ackedMs }: Commit): boolean =>
      memberId === stored.memberId && generation >= stored.generation && ackedMs === Infinity;
    return this.#commits.flatMap((commit) =>
      commit.log === stored.log && mayFollow(commit) ? commit.offset : [],
    );
  }
}
