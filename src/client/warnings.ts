// Warnings about calls that succeed, but do less than the application asked for.

export function warn(message: string): void {
  process.emitWarning(message, 'SidelogWarning');
}

const REMEMBERED_MAX = 1_000;

/** Returns a function that emits each distinct warning once. */
export function onceWarner(): (message: string) => void {
  const emitted = new Set<string>();
  return (message) => {
    if (emitted.has(message)) return;
    if (emitted.size === REMEMBERED_MAX) emitted.clear();
    emitted.add(message);
    warn(message);
  };
}
