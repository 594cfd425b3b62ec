// The names that the server chooses for a group's helper logs.

/** Returns the name of the dead-letter log for a group that does not configure one. */
export function defaultDeadLog(log: string, group: string): string {
  return `${log}.${group}.dead`;
}

/**
 * Returns the name that replaces a group's usual dead-letter or results log if that belongs to another log. Names may
 * contain dots, so the group `eu.mail` of `orders` and the group `mail` of `orders.eu` have the same usual names. The
 * length of the group's name distinguishes them, and no usual name ends with a number.
 */
export function alternateLogName(usualName: string, group: string): string {
  return `${usualName}-${group.length}`;
}

/** Whether `deadLog` is one of the two names that the server chooses for a group that configures none. */
export function isDefaultDeadLog(deadLog: string, log: string, group: string): boolean {
  const usual = defaultDeadLog(log, group);
  return deadLog === usual || deadLog === alternateLogName(usual, group);
}
