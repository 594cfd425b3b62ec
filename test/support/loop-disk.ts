// An ext4 image on a loop device, for power cuts on a real file system. It needs root.
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import * as assert from 'uvu/assert';
import { hasProgram, run, temporaryFolder } from './sidecar.ts';

const mounted: string[] = [];

export function unmountAll(): void {
  for (const path of mounted.splice(0)) spawnSync('umount', ['--lazy', path]);
}

process.prependListener('exit', unmountAll);

export class LoopDisk {
  readonly #image: string;
  readonly path: string;

  /** Mounts a copy of `original`, or a new file system. */
  constructor(original?: string) {
    const directory = temporaryFolder();
    this.#image = join(directory, 'image');
    this.path = join(directory, 'disk');
    mkdirSync(this.path);
    if (original === undefined) execFileSync('mkfs.ext4', ['-q', this.#image, '512M'], { stdio: 'pipe' });
    else execFileSync('cp', ['--sparse=always', original, this.#image]);
    this.#mount();
    mounted.push(this.path);
  }

  /** Returns the disk as it would be after a power cut now. No process may be writing to it. */
  afterPowerCut(): LoopDisk {
    return new LoopDisk(this.#image);
  }

  /**
   * Cuts the power of this disk and of the server that is writing to it, if there is one. Resolves when the disk is
   * mounted again, without anything that was only in the page cache. Needs python3.
   */
  async cutPower(server?: { readonly pid: number; end(signal: 'SIGKILL'): Promise<unknown> }): Promise<void> {
    const pids = server === undefined ? [] : [String(server.pid)];
    await promisify(execFile)('python3', ['test/support/shut-down-ext4.py', this.path, ...pids]);
    await server?.end('SIGKILL');
    execFileSync('umount', [this.path], { stdio: 'pipe' });
    this.#mount();
  }

  async sidelog(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await run(args, { cwd: this.path });
    assert.is(code, 0, stdout + stderr);
    return stdout;
  }

  /** Returns the contents of all files, by path. */
  files(): Record<string, string> {
    const names = readdirSync(this.path, { recursive: true, encoding: 'utf8' });
    const files = names.filter((name) => statSync(join(this.path, name)).isFile());
    return Object.fromEntries(files.map((name) => [name, readFileSync(join(this.path, name), 'latin1')]));
  }

  #mount(): void {
    // The periodic journal commit would hide a missing sync, and could change the image during a copy.
    const options = 'loop,commit=600,noauto_da_alloc,noinit_itable';
    execFileSync('mount', ['-o', options, this.#image, this.path], { stdio: 'pipe' });
  }
}

export function canMount(): boolean {
  try {
    return process.getuid?.() === 0 && hasProgram('mkfs.ext4') && existsSync(new LoopDisk().path);
  } catch {
    return false;
  } finally {
    unmountAll();
  }
}
