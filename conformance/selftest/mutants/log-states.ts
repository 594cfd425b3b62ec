// The server mutants for topics, mirrors and lifted fences.
import type { Fault } from '../server-mutants.ts';
import { mutantsIn } from './marked.ts';

const PARTITIONS = 'uid, partitions: «log.settings.partitionCount»';
const MIRROR_CHECK = '«»if (view.isMirror';
const NEW_TOKEN = '«»if (token > view.highestFence)';
const IS_LIFTED = 'view.fence !== view.highestFence';

export const logStateMutants: readonly Fault[] = [
  ...mutantsIn('src/serve/admin.ts', [
    {
      name: 'partitions-of-plain-log',
      bug: 'a plain log reports one partition',
      at: PARTITIONS,
      code: 'log.settings.partitionCount ?? 1',
    },
    {
      name: 'partitions-one-less',
      bug: 'a topic reports its highest index as its count',
      at: PARTITIONS,
      code: 'log.settings.partitionCount && log.settings.partitionCount - 1',
    },
  ]),
  ...mutantsIn('src/replica/judge.ts', [
    {
      name: 'lifted-fence-still-required',
      bug: 'a lifted fence still refuses appends without a token',
      at: MIRROR_CHECK,
      code: `if (${IS_LIFTED}) return refuse(view, verdict, ErrorCode.FENCED, 0)`,
    },
    {
      name: 'lifted-token-appends',
      bug: 'a writer can append with a lifted token',
      at: MIRROR_CHECK,
      code: 'if (fence === view.highestFence) fence = view.fence',
    },
    {
      name: 'lifted-token-reused',
      bug: 'FENCE succeeds with the lifted token',
      at: NEW_TOKEN,
      code: 'if (token === view.highestFence) token = view.fence',
    },
    {
      name: 'lifted-token-not-reported',
      bug: 'a refused FENCE reports 0 instead of the lifted token',
      at: NEW_TOKEN,
      code: `if (${IS_LIFTED} && token <= view.highestFence) return refuse(view, verdict, ErrorCode.FENCED, 0)`,
    },
    {
      name: 'mirror-accepts-produce',
      bug: 'a mirror accepts PRODUCE',
      at: MIRROR_CHECK,
      code: 'if (view.isMirror) return Judgment.ACCEPT',
    },
    {
      name: 'mirror-reports-token',
      bug: "a mirror's refusal names a token",
      at: "fence: «0», reason: 'mirror'",
      code: '1',
    },
  ]),
  ...mutantsIn('src/replica/admission.ts', [
    {
      name: 'mirror-accepts-other-appends',
      bug: "a mirror accepts the extensions' appends",
      at: 'if («overlay.isMirror» || overlay.stream.closed)',
      code: 'false',
    },
  ]),
];
