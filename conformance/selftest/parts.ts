// The parts of the self-test. Each can run alone, and adds to the results of the others.

/** These parts run the cases on correct servers. */
export const PRISTINE_PARTS = ['plain', 'tls', 'second', 'small', 'guarded', 'cluster'] as const;
export const PARTS = [...PRISTINE_PARTS, 'nulls', 'proxy', 'faults'] as const;
export type Part = (typeof PARTS)[number];
