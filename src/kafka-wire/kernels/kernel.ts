// A kernel is an inner loop of Kafka's bulk paths in WebAssembly. It is compiled at its first use.
//
// Invariants: a kernel handles only plainly valid input. The TypeScript code handles the rest, reports every error,
// and does all the work where WebAssembly is unavailable. No call relies on what an earlier one left in the memory.
import { assemble, type Definition, PAGE_SIZE } from './assembler.ts';

export interface KernelInstance {
  readonly memory: Buffer;
  run(...parameters: number[]): number;
}

/** The part of the global `WebAssembly` that is used here. Node's types do not declare it. */
interface Runtime {
  readonly Module: new (bytes: Uint8Array) => object;
  readonly Instance: new (
    module: object,
  ) => { readonly exports: { readonly memory: { readonly buffer: ArrayBuffer }; run(): number } };
}

/** The memory of the kernels that this process has used. It is never freed. */
export const KERNEL_MEMORY: { bytes: number } = { bytes: 0 };

export class Kernel {
  readonly #definition: Definition;
  readonly #pageCount: number;
  #instance: KernelInstance | null | undefined;

  constructor(definition: Definition, memorySize: number) {
    this.#definition = definition;
    this.#pageCount = Math.ceil(memorySize / PAGE_SIZE);
  }

  /** Returns null if the process lacks WebAssembly, its SIMD instructions, or the address space for a memory. */
  load(): KernelInstance | null {
    if (this.#instance === undefined) this.#instance = this.#instantiate();
    return this.#instance;
  }

  #instantiate(): KernelInstance | null {
    const runtime = (globalThis as { WebAssembly?: Runtime }).WebAssembly;
    if (runtime === undefined) return null;
    const bytes = assemble(this.#definition, this.#pageCount);
    try {
      const { memory, run } = new runtime.Instance(new runtime.Module(bytes)).exports;
      KERNEL_MEMORY.bytes += memory.buffer.byteLength;
      return { memory: Buffer.from(memory.buffer), run };
    } catch {
      return null;
    }
  }
}
