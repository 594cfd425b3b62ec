export const OUTPUT: string;
export function buildSim(): Promise<void>;
export function outputFor(args: readonly string[]): string;
