// Quotes names and paths for the commands that messages advise, so that an operator can paste them into a shell.

/** Returns `text` as one word of a POSIX shell. It is quoted only if that is needed, as for `$schedule.orders`. */
export function shellWord(text: string): string {
  return /^[\w./:,=@%+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
