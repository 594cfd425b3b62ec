// The one place that understands a message by its wording: for nodes of builds that send no field with it.
// The fragments are those of released builds, so they stay as they are when today's messages are reworded.
import type { ErrorReason, ProtocolError } from './errors.ts';

const REASONS: readonly (readonly [fragment: string, code: RegExp, reason: ErrorReason])[] = [
  ['takes no writes', /^NO_LEADER$/, 'out-of-service'],
  ['cluster recover', /^NO_LEADER$/, 'replicas-lost'],
  ['certificate', /^AUTH_/, 'certificate'],
];

const REFUSALS_OF_PEERS: readonly string[] = [
  'the two nodes ',
  'another node answers at this address',
  'the certificate does not name the node',
  'another process runs as the same node',
  'the certificate names another node',
];

/** The error's `reason`, or the one that its message implies. */
export function reasonOf({ code, message, detail }: ProtocolError): string | undefined {
  const implied = REASONS.find(([fragment, codes]) => codes.test(code) && message.includes(fragment));
  return detail.reason ?? implied?.[2];
}

/** Whether a node that reports no `refused` failed to connect because a handshake was refused. */
export function tellsOfRefusedHandshake(reason: string): boolean {
  return REFUSALS_OF_PEERS.some((fragment) => reason.includes(fragment));
}

/** Release 0.3 has the upstream's words in a forward's `lastError`, after the status and a hint in parentheses. */
export function splitQuote(message: string): { lastError: string; quote: string } {
  const [, lastError = message, quote = ''] =
    /^(the upstream answered \d+(?: \([^)]*\))?): (.*)$/s.exec(message) ?? [];
  return { lastError, quote };
}

/** A message that only repeats the code and its details. */
export function isBareCode(code: string, message: string): boolean {
  const inWords = code.toLowerCase().replaceAll('_', ' ');
  return message === code || message === inWords || message.startsWith(`${code}, `);
}
