// Takes over a bucket by creating a fence as the next pack after the last one that was read. No lease or
// clock is involved. The previous owner discovers the fence when it tries to create its next pack.
import { encodeObject, ObjectKind, packKey } from '../format/objects.ts';
import type { Chain } from '../read/chain.ts';
import type { Requests } from '../requests.ts';

export interface Candidate {
  /**
   * The writer id. It must be new for each chain, so that one writer never creates two packs with the same
   * number.
   */
  readonly writer: string;
  /** The cluster id to use if the prefix is empty. */
  readonly clusterId: string;
  readonly uploads: boolean;
  /** Bits of OwnerFlag. */
  flags(): number;
  /** Called before each attempt, because newly read packs may change the result. */
  mayFence(): Promise<boolean>;
  /** Called when the fence is stored. */
  onStored?(): void;
}

/**
 * Writes the fence. Returns false if the caller must start over. Rejects with any error from the chain or
 * `mayFence`.
 */
export async function fence(requests: Requests, chain: Chain, candidate: Candidate): Promise<boolean> {
  const { ledger } = chain;
  for (;;) {
    if (!(await candidate.mayFence())) return false;
    const head = {
      kind: candidate.uploads && ledger.node === null ? ObjectKind.UPLOAD_FENCE : ObjectKind.FENCE,
      flags: candidate.flags(),
      clusterId: ledger.clusterId ?? candidate.clusterId,
      writer: candidate.writer,
      writerBefore: ledger.writer,
      number: ledger.number + 1,
    };
    const bytes = encodeObject(head, null);
    if (await requests.create(packKey(head.number), bytes)) {
      candidate.onStored?.();
      ledger.addPack(head, bytes.length);
      // The fence, or a pack that was read, may have reused the number of a deleted pack.
      return chain.confirm();
    }
    await chain.readOn();
  }
}
