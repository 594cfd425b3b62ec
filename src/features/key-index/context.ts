// What the files of one log's index share. Types only.
import type { ReplicaContext } from '../../replica/context.ts';
import type { IndexMemory } from './budget.ts';
import type { ChunkCache } from './cache.ts';
import type { IndexFiles } from './files.ts';
import type { KeyHash } from './hash.ts';
import type { IndexLimits } from './limits.ts';

export interface IndexContext {
  readonly node: ReplicaContext;
  readonly limits: IndexLimits;
  readonly budget: IndexMemory;
  readonly listener: RowListener;
  readonly blockCache: ChunkCache;
  readonly files: IndexFiles;
  /** The directory of the index files (runs). It is created when the first file is written. */
  readonly folder: string;
}

export interface RowListener {
  /** `hash` is valid only during the call. */
  rowAdded(hash: KeyHash, offset: number): void;
  /** Records from `offset` on may be skipped without a call of `rowAdded`. */
  rowsUnknown(offset: number): void;
}
