// What a session tells the list of connections about its other side.

/** The list shows at most this many characters of a client's name. */
export const CLIENT_NAME_LENGTH_MAX = 200;

export const CONNECTION_PROTOCOLS = ['native', 'http', 'streams', 'sqs', 'kafka', 'link', 'peer'] as const;
export type ConnectionProtocol = (typeof CONNECTION_PROTOCOLS)[number];

export interface ClientSummary {
  readonly protocol: ConnectionProtocol;
  /** The authenticated name of the client or node, or null. */
  readonly identity: string | null;
  /** The name that the client has given itself, or ''. It is neither verified nor escaped. */
  readonly name: string;
}

/** Like `slice`, but the result does not keep a longer `text` in memory. */
export function truncatedCopy(text: string, lengthMax: number): string {
  return text.length <= lengthMax ? text : Buffer.from(text.slice(0, lengthMax)).toString();
}
