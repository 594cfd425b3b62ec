// Chooses the connection of a table reader. It is the client's own, unless the client's cluster has been replaced, as
// it is by a restore. The reader then connects to the new cluster by itself, which is safe because it only reads, and
// sends the log's uid with every offset.
//
// Invariant: the client's other calls never use that connection, so a reader cannot move a write to another cluster.
import type { Link, LinkListener } from '../connection/link.ts';

export class TableLink {
  readonly #clientLink: Link;
  readonly #onMoved: () => void;
  /** The link to a new cluster, or null while the reader uses the client's. */
  #ownLink: Link | null = null;

  /** `onMoved` must end the reader's requests, which belong to the previous link. */
  constructor(clientLink: Link, onMoved: () => void) {
    this.#clientLink = clientLink;
    this.#onMoved = onMoved;
  }

  get current(): Link {
    return this.#ownLink ?? this.#clientLink;
  }

  open(): void {
    this.#clientLink.add(this.#clientListener);
  }

  close(): void {
    this.#clientLink.remove(this.#clientListener);
    void this.#ownLink?.close();
  }

  #moveTo(link: Link | null): void {
    const previous = this.#ownLink;
    this.#ownLink = link;
    link?.add(this.#ownListener);
    this.#onMoved();
    void previous?.close();
  }

  readonly #clientListener: LinkListener = {
    linkReady: (): void => {
      if (this.#ownLink !== null) this.#moveTo(null);
    },
    linkReplaced: (): void => {
      if (this.#ownLink === null) this.#moveTo(this.#clientLink.toNewCluster());
    },
    linkFailed: (): void => {
      if (this.#clientLink.isClosed) this.close();
    },
  };

  readonly #ownListener: LinkListener = {
    linkReady: (): void => {},
    linkReplaced: (): void => this.#moveTo(this.current.toNewCluster()),
    linkFailed: (): void => {},
  };
}
