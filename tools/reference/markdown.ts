// Markdown building blocks of the generated reference.

export type Cells = readonly unknown[];

export const code = (text: string): string => `\`${text}\``;

export const row = (...cells: Cells): string =>
  `| ${cells.map((cell) => String(cell).replaceAll('|', '\\|')).join(' | ')} |`;

export const head = (...cells: Cells): string => `${row(...cells)}\n${'|---'.repeat(cells.length)}|`;

export const table = (headings: Cells, rows: readonly Cells[]): string =>
  [head(...headings), ...rows.map((cells) => row(...cells))].join('\n');

export const capitalize = (text: string): string => `${text[0].toUpperCase()}${text.slice(1)}`;

export const sentence = (text: string): string => `${capitalize(text)}.`;
