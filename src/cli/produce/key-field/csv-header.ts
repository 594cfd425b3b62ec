// Finds the separator and the key's column in the header row of CSV input.
import { excerpt } from '../../../text/lines.ts';
import { didYouMean } from '../../../text/nearest.ts';
import { tryOr } from '../../../wire/errors.ts';
import { CsvRow, textOfField } from './csv-row.ts';

export const SEPARATORS = ',;\t|';
/** Longer names are not compared for a suggestion, because that takes quadratic time. */
const SUGGESTED_LENGTH_MAX = 100;

export interface CsvHeader {
  readonly separator: string;
  /** The names of the columns, like the fields of a CsvRow. */
  readonly columns: readonly string[];
  readonly keyColumn: number;
}

/** `text` is the whole row, as Latin-1. Throws RangeError. */
export function parseHeader(text: string, keyName: string): CsvHeader {
  const wanted = Buffer.from(keyName).toString('latin1');
  const candidates = [...SEPARATORS]
    .map((separator): CsvHeader => {
      const columns = columnsOf(text, separator);
      return { separator, columns, keyColumn: indexOfColumn(columns.map(textOfField), wanted) };
    })
    .sort((a, b) => b.columns.length - a.columns.length);
  const header = candidates.find(({ keyColumn }) => keyColumn >= 0);
  if (header === undefined) throw missingColumn(keyName, candidates[0]!.columns);
  const { columns, keyColumn } = header;
  if (columns.lastIndexOf(columns[keyColumn]!) === keyColumn) return header;
  throw new RangeError(`the CSV header has several columns named "${excerpt(keyName)}"; rename all but one`);
}

/** Ignores the case of ASCII letters if exactly one column then matches. Returns -1 if there is no such column. */
function indexOfColumn(columns: readonly string[], name: string): number {
  if (columns.includes(name)) return columns.indexOf(name);
  const fold = (text: string): string => text.replace(/[A-Z]/g, (letter) => letter.toLowerCase());
  const matches = columns.filter((column) => fold(column) === fold(name));
  return matches.length === 1 ? columns.indexOf(matches[0]!) : -1;
}

/** Returns no columns if the quotes do not fit this separator. */
function columnsOf(text: string, separator: string): string[] {
  const row = new CsvRow(separator);
  return tryOr(() => (row.add(text) ? row.fields : []), [], RangeError);
}

function missingColumn(keyName: string, columns: readonly string[]): RangeError {
  const names = columns.map((column) => Buffer.from(textOfField(column), 'latin1').toString());
  const problem = `the CSV header has no column "${excerpt(keyName)}", only: ${excerpt(names.join(', '))}`;
  const short = names.filter((name) => name.length <= SUGGESTED_LENGTH_MAX);
  const rule = '; the first line must name the columns, or be a JSON object';
  return new RangeError(problem + (didYouMean(keyName, short) || rule));
}
