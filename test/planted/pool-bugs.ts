// Bugs in the rules of a pool. test/sim/pool/bugs.test.ts must find each.
import type { Patch } from './plant.ts';

export const poolBugs: readonly Patch[] = [
  {
    file: 'src/features/pool/member.ts',
    find: 'const announce = (): Promise<void> => this.#announce(claim, replace);',
    replace: `let announce = (): Promise<void> => this.#announce(claim, replace);
      if (MUT('marker-before-fence')) { await announce(); announce = async () => {}; }`,
  },
  {
    file: 'src/features/pool/member.ts',
    find: "if (backlog === null) return 'its backlog is not known';",
    replace:
      "if (backlog === null) return MUT('unknown-backlog-is-none') ? null : 'its backlog is not known';",
  },
  {
    file: 'src/features/pool/member.ts',
    find: 'const { unsent, obstacles } = backlog;',
    replace: `const unsent = MUT('stop-deletes-backlog') ? 0 : backlog.unsent;
      const obstacles = MUT('stop-deletes-dead-letters') ? [] : backlog.obstacles;`,
  },
  {
    file: 'src/features/pool/adoption.ts',
    find: 'const isDone = obstacles.length === 0 ||',
    replace: "const isDone = MUT('adopter-deletes-dead-letters') || obstacles.length === 0 ||",
  },
  {
    file: 'src/features/pool/adoption.ts',
    find: 'if (await isDrained()) return DRAINED;',
    replace: `if (await isDrained()) return DRAINED;
      if (MUT('empty-prefix-is-not-fenced') && (await store.list('packs/')).length <= 1) return DRAINED;`,
  },
  {
    file: 'src/features/pool/claim.ts',
    find: 'await own.create(DRAINED_KEY,',
    replace: "if (!MUT('deletes-without-saying-so')) await own.create(DRAINED_KEY,",
  },
  {
    file: 'src/features/pool/claim.ts',
    find: 'await eraseData(own);',
    replace: `if (MUT('markers-go-before-data')) { await this.#end(); for (const key of this.#keys) await store.delete(key); }
      await eraseData(own);`,
  },
  {
    file: 'src/features/pool/claim.ts',
    find: 'const bytes = markerBytes(this.#holder);',
    replace: `const bytes = markerBytes(this.#holder);
      if (MUT('marker-goes-before-the-next') && this.#keys.length > 0) await store.delete(this.#keys.at(-1));`,
  },
  {
    file: 'src/features/pool/claim.ts',
    find: 'if (found === null ||',
    replace: "if (MUT('own-marker-is-a-strangers') || found === null ||",
  },
  {
    file: 'src/features/pool/erase.ts',
    find: 'return !isFence &&',
    replace: "return (MUT('fences-are-deleted') || !isFence) &&",
  },
  {
    file: 'src/features/pool/adopter.ts',
    find: 'const trustsAge =',
    replace: "const trustsAge = MUT('outage-makes-all-dead') ||",
  },
  {
    file: 'src/features/pool/adopter.ts',
    find: 'stalledMs >= TURN_MS &&',
    replace: "!MUT('stuck-instance-blocks-others') && stalledMs >= TURN_MS &&",
  },
];
