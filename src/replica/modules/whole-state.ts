// The state of a module whose changes replace all of it. Its snapshot section has the same encoding as a change.
import type { Codec, Reader, Writer } from '../../wire/bytes.ts';
import type { ModuleState, StateModule } from './module.ts';

export class WholeState<Value> implements ModuleState<Value> {
  current: Value | null = null;
  readonly #codec: Codec<Value>;

  constructor(codec: Codec<Value>) {
    this.#codec = codec;
  }

  get isEmpty(): boolean {
    return this.current === null;
  }

  apply(change: Value): void {
    this.current = change;
  }

  write(w: Writer): void {
    this.#codec.write(w, this.current!);
  }

  read(r: Reader): void {
    this.current = this.#codec.read(r);
  }
}

export type WholeModule<Value> = StateModule<WholeState<Value>, Value>;

export function wholeModule<Value>(
  id: number,
  activeVersion: number,
  codec: Codec<Value>,
): WholeModule<Value> {
  return { id, activeVersion, codec, create: (): WholeState<Value> => new WholeState(codec) };
}

/** The modules of a replica's `state`, or of its `overlay` for the leader's view. */
export interface ModuleViews {
  has<Value>(module: WholeModule<Value>): boolean;
  of<Value>(module: WholeModule<Value>): WholeState<Value>;
}

export function currentOf<Value>(modules: ModuleViews, module: WholeModule<Value>): Value | null {
  return modules.has(module) ? modules.of(module).current : null;
}
