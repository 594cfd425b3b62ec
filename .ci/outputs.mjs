// Keeps the output of each failed piece of `.ci/long` until that piece passes. Git ignores the folder.
import { copyFileSync, existsSync, mkdirSync, rmSync } from 'node:fs';

const FOLDER = 'build/long';

/** @type {(piece: string) => string} */
function pathOf(piece) {
  return `${FOLDER}/${piece}.log`;
}

/** @type {(piece: string, outputFile: string) => void} */
export function keepOutput(piece, outputFile) {
  mkdirSync(FOLDER, { recursive: true });
  copyFileSync(outputFile, pathOf(piece));
}

/** @type {(piece: string) => void} */
export function removeOutput(piece) {
  rmSync(pathOf(piece), { force: true });
}

/**
 * Returns the path of the piece's output, or null unless its last run in this checkout failed.
 * @type {(piece: string) => string | null}
 */
export function keptOutputOf(piece) {
  return existsSync(pathOf(piece)) ? pathOf(piece) : null;
}
