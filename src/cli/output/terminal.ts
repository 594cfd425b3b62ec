// Tables and a progress line for a user at a terminal. In a pipe every command prints JSON lines instead.
import { printable } from '../../text/printable.ts';
import { formatSize } from '../../text/units.ts';

/** One line per row, the first with the names of the columns; each column is as wide as its widest cell. */
export function formatTable(cells: readonly (readonly string[])[]): string {
  const rows = cells.map((row) => row.map(printable));
  const widths = rows[0]!.map((_, column) => Math.max(...rows.map((row) => row[column]!.length)));
  return rows.map((row) => `${row.map((cell, column) => cell.padEnd(widths[column]!)).join('  ').trimEnd()}\n`).join('');
}

const REDRAW_MS = 100;
const BAR_WIDTH = 24;

/** A progress line on stderr, redrawn in place; silent unless stderr is a terminal. */
export class Progress {
  readonly #enabled: boolean;
  readonly #startedMs = performance.now();
  #drawnMs = 0;
  #drawn = false;

  /** `wanted` is false when the command's own output goes to the same terminal. */
  constructor(wanted = true) {
    this.#enabled = wanted && process.stderr.isTTY === true;
  }

  /** Shows counts and rates; `share` (0 to 1) draws a bar, null only the figures. Cheap to call often. */
  update(label: string, count: number, bytes: number, share: number | null): void {
    if (!this.#enabled || count === 0) return;
    const now = performance.now();
    if (now - this.#drawnMs < REDRAW_MS) return;
    this.#drawnMs = now;
    this.#drawn = true;
    const seconds = Math.max(0.001, (now - this.#startedMs) / 1000);
    const filled = share === null ? 0 : Math.round(Math.min(1, share) * BAR_WIDTH);
    const bar = share === null ? '' : `[${'#'.repeat(filled)}${'.'.repeat(BAR_WIDTH - filled)}] ${String(Math.floor(share * 100)).padStart(3)} % `;
    process.stderr.write(
      `\r\x1b[K${bar}${count.toLocaleString('en')} ${label}, ${formatSize(bytes)}, ${formatSize(Math.round(bytes / seconds))}/s`,
    );
  }

  /** Removes the line, so that what follows begins on a clean one. */
  end(): void {
    if (this.#drawn) process.stderr.write('\r\x1b[K');
    this.#drawn = false;
  }
}
