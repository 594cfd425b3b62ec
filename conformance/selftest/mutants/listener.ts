// Faults in what the port serves.
import { mutantsIn } from './marked.ts';

export const listenerMutants = [
  ...mutantsIn('src/sidecar.ts', [
    {
      name: 'kafka-always-on',
      bug: "Kafka's protocol is served although the server is not configured for it",
      at: 'return «settings.kafka» ? await',
      code: 'true',
    },
  ]),
  ...mutantsIn('src/wire/ops.ts', [
    {
      name: 'private-op-served',
      bug: 'a client can send the private op 4E',
      at: 'code: 0x4e, kind: «UNKNOWN»',
      code: 'REQUEST',
    },
  ]),
];
