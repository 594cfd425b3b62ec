// Planted bugs in the replacement of a replica whose `log.json` is corrupt.
import type { Patch } from './plant.ts';

const KEEPER = 'src/node/cluster/keeper.ts';
const STEP_BEGINS = 'async #replicaStep(step: ReplicaStep): Promise<void> {';

export const corruptionBugs: readonly Patch[] = [
  {
    file: KEEPER,
    find: 'if (replicas.hasCorrupt(uid)) return {',
    replace: "if (replicas.hasCorrupt(uid) && !MUT('corrupt-replica-not-replaced')) return {",
  },
  {
    file: KEEPER,
    find: STEP_BEGINS,
    replace: `${STEP_BEGINS}
      const uid = step.kind === 'tell' && step.command.kind === 'renew' ? step.command.uid : '';
      if (MUT('corrupt-replica-keeps-its-id') && this.#options.replicas.hasCorrupt(uid)) {
        const log = this.#options.own.catalog.logs.get(uid);
        await this.#options.replicas.retireCorrupt(descriptorOf(log, step.command.replicaId, []));
        return this.#options.replicas.trash.discard(uid);
      }`,
  },
  {
    file: 'src/node/cluster/renewal.ts',
    find: 'else if (replicas.hasCorrupt(log.uid) &&',
    replace: "else if (!MUT('corrupt-catalog-not-replaced') && replicas.hasCorrupt(log.uid) &&",
  },
];
