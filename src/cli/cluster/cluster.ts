// `sidelog cluster …`, `members` and `keyring …`: the few things that a cluster does not do by itself.
import { setTimeout as sleep } from 'node:timers/promises';
import type { MemberView } from '../../wiring/gossiping.ts';
import { KEYRING_PATH } from '../../http/handler.ts';
import type { RingReport } from '../../membership/gossip.ts';
import { recoverCommand } from './recover.ts';
import { clusterRemoveCommand } from './remove.ts';
import { clusterStatusCommand } from './status.ts';
import { Exit } from '../command.ts';
import type { Command, ExitCode } from '../command.ts';
import { CONNECTION_OPTIONS, connectOptions, withClient } from '../connection.ts';
import { abandonCommand } from '../offline/abandon.ts';
import { counted, JSON_OPTION, printResult } from '../output/output.ts';
import { fetchPage } from '../page.ts';
import { printJson, writeStdout } from '../output/stdout.ts';
import { formatTable } from '../output/terminal.ts';

const WATCH_MS = 1_000;

const transferCommand: Command = {
  name: 'cluster transfer', operands: 'LOG [NODE]', arity: [1, 2],
  summary: 'move the leadership of a log to another node', options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  async run({ values, operands: [log, node] }) {
    await withClient(values, async (client) => {
      const now = await client.logs.transferLeader(log!, node);
      printResult(values, { log, ...now }, `${now.leader} leads log "${log}".`);
    });
    return Exit.ok;
  },
};

const membersCommand: Command = {
  name: 'members',
  summary: 'show the nodes of a cluster, and whether each is alive, suspect, dead or left',
  options: {
    watch: { type: 'boolean', short: 'w', help: 'keep running, and print each change' },
    json: { type: 'boolean', help: 'a JSON object per line' },
    ...CONNECTION_OPTIONS,
  },
  async run({ values }): Promise<ExitCode> {
    const known = new Map<string, string>();
    for (;;) {
      const { members } = await fetchPage<{ members: MemberView[] }>(connectOptions(values), '/members', 'members');
      const heads = known.size === 0 && process.stdout.isTTY ? [['NODE', 'STATE', 'ADDRESS', 'FOR']] : [];
      const changed = members.filter(({ node, address, state }) => known.get(node) !== address + state);
      for (const { node, address, state } of changed) known.set(node, address + state);
      const rows = changed.map(({ node, address, state, seconds }) => [node, state, address, `${seconds}s`]);
      if (values['json'] === true) changed.forEach(printJson);
      else if (changed.length > 0) await writeStdout(formatTable([...heads, ...rows]));
      if (values['watch'] !== true) return Exit.ok;
      await sleep(WATCH_MS);
    }
  },
};

const keyringCommand: Command = {
  name: 'keyring', operands: 'list|install|use|remove [KEY_ID]', arity: [1, 2],
  summary: 'rotate the gossip key of a running cluster',
  options: { ...JSON_OPTION, ...CONNECTION_OPTIONS },
  details: `Rotation has three steps: "install" adds a new key, "use KEY_ID" makes all nodes send with it, and
"remove KEY_ID" retires the old one. Each prints the ids of all keys, the active one first.
A prefix of an id is enough. Exits 1 if a node does not have the change yet.`,
  async run({ values, operands }) {
    const report = await fetchPage<RingReport>(connectOptions(values), KEYRING_PATH + operands.map(encodeURIComponent).join('/'), 'keys', 'POST');
    const keys = report.keys.map((key, i) => `${key}  ${i === 0 ? 'in use' : 'accepted'}`);
    const reach = `${report.reached} of ${counted(report.members, 'node')} have these keys`;
    const advice = report.reached < report.members ? '; wait for the others before the next step' : '';
    printResult(values, report, `${reach}${advice}:`, ...keys);
    return report.reached === report.members ? Exit.ok : Exit.failed;
  },
};

export const clusterCommands: readonly Command[] = [
  clusterStatusCommand,
  recoverCommand,
  abandonCommand,
  transferCommand,
  clusterRemoveCommand,
  membersCommand,
  keyringCommand,
];
