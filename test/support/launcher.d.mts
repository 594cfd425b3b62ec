import type { ChildProcess, SpawnOptions } from 'node:child_process';
import type { Server } from './sidecar.ts';

export const BUILT: string;
export function temporaryFolderIn(parent?: string): string;
export function launch(program: string, args: readonly string[], options: SpawnOptions): ChildProcess;
export function exitOf(child: ChildProcess): Promise<number | null>;
export function beforeEndAll(stop: () => Promise<unknown>): void;
export function endAll(): Promise<void>;
export function whenReady(child: ChildProcess, timeoutMs?: number): Promise<Omit<Server, 'dataDir'>>;
