// Warnings about calls that succeed, but do less than the application asked for.

export function warn(message: string): void {
  process.emitWarning(message, 'SidelogWarning');
}

const REMEMBERED_MAX = 1_000;

/** Returns a function that emits each distinct warning once. Warnings with the same `topic` count as one. */
export function onceWarner(): (message: string, topic?: string) => void {
  const emitted = new Set<string>();
  return (message, topic = message) => {
    if (emitted.has(topic)) return;
    if (emitted.size === REMEMBERED_MAX) emitted.clear();
    emitted.add(topic);
    warn(message);
  };
}
