export function readSpecification(root?: string): string;
