// A Debian guest with one emulated CPU and no network device. All daemons and cgroups of the checks stay inside it.
import { type ChildProcess, execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CACHE } from '../../.ci/cache.mjs';
import { exitOf, launch } from '../support/launcher.mjs';
import { temporaryFolder } from '../support/sidecar.ts';

export type OnLine = (line: string) => void;

const BUILT_GUEST = join(CACHE, 'platforms/guest');
const LIFETIME_MS = 40 * 60_000;
/** Most of these save time under emulation. */
const KERNEL_OPTIONS = [
  'root=/dev/vda rw quiet panic=-1 mitigations=off norandmaps nowatchdog no_timer_check tsc=reliable apparmor=0',
  'fsck.mode=skip cryptomgr.notests init_on_alloc=0',
  'systemd.default_timeout_start_sec=600 systemd.default_device_timeout_sec=600',
].join(' ');
const MACHINE = [
  // The guest's clock advances by 1 ns per instruction, so the shipped timeouts do not depend on the emulator's speed.
  '-icount shift=0',
  '-accel tcg -cpu Nehalem -smp 1 -m 2G -nic none -nodefaults -display none -no-reboot -device virtio-rng',
  '-drive file=root.img,format=raw,if=virtio,cache=unsafe -drive file=files.img,format=raw,if=virtio,readonly=on',
  '-device virtio-serial -chardev stdio,id=control -device virtserialport,chardev=control,name=control',
].flatMap((line) => line.split(' '));

export class Guest {
  readonly #directory = temporaryFolder();
  #qemu!: ChildProcess;
  #lines!: AsyncIterator<string>;

  /** Each preparation writes into the directory that the guest sees as /files. */
  constructor(preparations: readonly ((directory: string) => void)[]) {
    const files = temporaryFolder();
    for (const prepare of preparations) prepare(files);
    execFileSync('mke2fs', ['-qF', '-t', 'ext4', '-d', files, join(this.#directory, 'files.img'), '2G']);
    execFileSync('cp', ['--sparse=always', join(BUILT_GUEST, 'root.img'), this.#directory]);
  }

  async boot(): Promise<void> {
    const kernel = ['-kernel', join(BUILT_GUEST, 'vmlinuz'), '-initrd', join(BUILT_GUEST, 'initrd.img')];
    this.#qemu = launch('qemu-system-x86_64', [...MACHINE, ...kernel, '-append', KERNEL_OPTIONS], {
      cwd: this.#directory,
      stdio: ['pipe', 'pipe', 'inherit'],
      timeout: LIFETIME_MS,
    });
    this.#lines = createInterface({ input: this.#qemu.stdout! })[Symbol.asyncIterator]();
    await this.#readOutput(console.log);
  }

  /** Runs guest/NAME.sh as root. Rejects if the script fails or the guest stops. */
  run(name: string, onLine: OnLine): Promise<void> {
    return this.execute(readScript(name), onLine);
  }

  execute(script: string, onLine: OnLine): Promise<void> {
    this.#qemu.stdin!.write(`${Buffer.from(readScript('support') + script).toString('base64')}\n`);
    return this.#readOutput(onLine);
  }

  /** The guest loses its page cache. Writes that have reached the virtual disk survive. */
  async cutPower(): Promise<void> {
    this.#qemu.kill('SIGKILL');
    await exitOf(this.#qemu);
  }

  async #readOutput(onLine: OnLine): Promise<void> {
    for (;;) {
      const { done, value: line } = await this.#lines.next();
      if (done) throw new Error('the guest has stopped');
      if (line === 'EXIT 0') return;
      if (line.startsWith('EXIT ')) throw new Error(`a script ended with ${line}`);
      if (line !== '') onLine(line);
    }
  }
}

function readScript(name: string): string {
  return readFileSync(`test/platforms/guest/${name}.sh`, 'utf8');
}
