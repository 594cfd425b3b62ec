// Lists names in a message, and keeps that message short.

const NAMES_SHOWN_MAX = 10;

export function listNames(names: readonly string[]): string {
  const hiddenCount = names.length - NAMES_SHOWN_MAX;
  return names.slice(0, NAMES_SHOWN_MAX).join(', ') + (hiddenCount > 0 ? ` and ${hiddenCount} more` : '');
}
