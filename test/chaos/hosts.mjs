// Hosts for the nodes of a cluster: network namespaces on one bridge, where this is permitted (root, with iproute2), else the
// loopback address, where nothing can be cut.
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';

const NETWORK = '10.213.84';
const BRIDGE = 'slchaos';
const WIRE = fileURLToPath(new URL('wire.py', import.meta.url));
const ip = (...args) => execFileSync('ip', args, { stdio: ['ignore', 'ignore', 'pipe'] });

/** Why there can be no network of hosts; '' when there can. */
export function whyNoNetwork() {
  if (process.getuid?.() !== 0) return 'not root';
  if (spawnSync('ip', ['-V']).error !== undefined) return 'there is no ip command';
  return spawnSync('ip', ['link', 'add', BRIDGE, 'type', 'bridge'], { encoding: 'utf8' }).stderr.trim();
}

export class Network {
  #hosts = [];

  /** `whyNoNetwork` has made the bridge. */
  constructor(count) {
    process.on('exit', () => this.#remove());
    ip('addr', 'add', `${NETWORK}.254/24`, 'dev', BRIDGE);
    ip('link', 'set', BRIDGE, 'up');
    for (let i = 1; i <= count; i++) {
      const name = `${BRIDGE}${i}`;
      this.#hosts.push(name);
      ip('netns', 'add', name);
      ip('link', 'add', name, 'type', 'veth', 'peer', 'name', 'eth0', 'netns', name);
      ip('link', 'set', name, 'master', BRIDGE, 'up');
      ip('-n', name, 'addr', 'add', `${this.address(i)}/24`, 'dev', 'eth0');
      ip('-n', name, 'link', 'set', 'lo', 'up');
      ip('-n', name, 'link', 'set', 'eth0', 'up');
    }
  }

  address(host) {
    return `${NETWORK}.${host}`;
  }

  /** The command line that runs a program there. */
  on(host, command) {
    return ['ip', 'netns', 'exec', this.#hosts[host - 1], ...command];
  }

  /** Drops what other hosts send it (`in`), what it sends them (`out`), or both; clients still get through. Returns what ends it. */
  cut(host, directions) {
    const others = this.#hosts.map((_, i) => i + 1).filter((other) => other !== host);
    const pairs = others.flatMap((other) => directions.map((direction) => (direction === 'out' ? [host, other] : [other, host])));
    return this.cutPaths(pairs);
  }

  /** Drops the packets of each pair `[from, to]`. Returns what ends it. */
  cutPaths(pairs) {
    const route = (verb) => pairs.forEach(([from, to]) => ip('-n', this.#hosts[from - 1], 'route', verb, 'blackhole', this.address(to)));
    route('add');
    return () => route('delete');
  }

  /** Why `spoil` does not work here; '' when it does. */
  whyNoWire() {
    const [program, ...args] = this.on(1, ['python3', WIRE, '0', '0', this.address(1)]);
    const { status, stderr } = spawnSync(program, args, { encoding: 'utf8' });
    return status === 0 ? '' : stderr.trim().split('\n').at(-1) || 'wire.py has failed';
  }

  /** Delays the packets that it sends to other hosts, and drops some. Resolves with what ends it. */
  async spoil(host, { delayMs = 0, lossPercent = 0 }) {
    const others = this.#hosts.map((_, i) => this.address(i + 1)).filter((other) => other !== this.address(host));
    const [program, ...args] = this.on(host, ['python3', WIRE, String(delayMs), String(lossPercent), this.address(host), ...others]);
    const wire = spawn(program, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    const ended = once(wire, 'exit');
    await Promise.race([once(wire.stdout, 'data'), ended]);
    return async () => {
      wire.stdin.destroy();
      if ((await ended)[0] !== 0) throw new Error('the bad wire did not work');
    };
  }

  #remove() {
    for (const name of this.#hosts) {
      // Its other end would go with the namespace, but that lives as long as a process in it.
      spawnSync('ip', ['link', 'delete', name]);
      spawnSync('ip', ['netns', 'delete', name]);
    }
    spawnSync('ip', ['link', 'delete', BRIDGE]);
  }
}
