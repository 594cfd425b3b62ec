// Markdown building blocks of the generated reference.

export const code = (text) => `\`${text}\``;

export const row = (...cells) =>
  `| ${cells.map((cell) => String(cell).replaceAll('|', '\\|')).join(' | ')} |`;

export const head = (...cells) => `${row(...cells)}\n${'|---'.repeat(cells.length)}|`;

export const table = (headings, rows) =>
  [head(...headings), ...rows.map((cells) => row(...cells))].join('\n');

export const capitalize = (text) => `${text[0].toUpperCase()}${text.slice(1)}`;

export const sentence = (text) => `${capitalize(text)}.`;
