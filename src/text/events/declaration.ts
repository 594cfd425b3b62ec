// The declaration of an event in the server's log.

/** The logger adds each of these fields to a line, unless the caller supplies a field of the same name. */
interface EventDeclaration {
  /** One sentence that says what happened. */
  readonly message: string;
  /** The consequence of a warning or error, especially for writes. Omitted if the caller supplies it. */
  readonly effect?: string;
  /** What the operator should do. Every warning and error has a remedy, and no other event has one. */
  readonly remedy?: string;
}

/** Declarations by event name. Programs match on these names, so a released name must not change. */
export type EventTable = Readonly<Record<string, EventDeclaration>>;

export const CHECK_DISK = 'check the disk and the file permissions';
