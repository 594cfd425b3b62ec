export interface Difference {
  readonly subject: string;
  readonly kafka: string;
  readonly sidelog: string;
  readonly reason: string;
  readonly scenarios?: Readonly<Record<string, unknown>>;
  readonly matches?: (seen: object) => boolean;
  readonly keepsState?: boolean;
}

export const DIFFERENCES: readonly Difference[];
