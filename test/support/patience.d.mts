export function patienceMs(ms: number, load?: number): number;
export function afterPatience(ms: number, onHang: (waitedMs: number) => void): () => void;
