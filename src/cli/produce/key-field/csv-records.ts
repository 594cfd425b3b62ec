// Turns the lines of CSV input into records. A record's value is its row, and its key is one field of that row.
import { isUtf8 } from 'node:buffer';
import type { RecordInput } from '../../../client/client.ts';
import { excerpt } from '../../../text/lines.ts';
import { exactSize } from '../../../text/units.ts';
import { CliError } from '../../command.ts';
import { LINE_SIZE_MAX } from '../input-lines.ts';
import { type CsvHeader, parseHeader, SEPARATORS } from './csv-header.ts';
import { CsvRow, textOfField } from './csv-row.ts';

/** Excel names its separator in a line such as `sep=;`. */
const SEPARATOR_LINE = /^"?sep=.?"?[,;\s]*$/i;
const UNCLOSED = 'a quoted field is not closed';

/** A row whose last line has not been read yet. */
interface OpenRow {
  readonly row: CsvRow;
  readonly firstLine: number;
  /** The lines so far, as Latin-1. */
  text: string;
}

export class CsvRecords {
  readonly #keyName: string;
  #header: CsvHeader | null = null;
  #open: OpenRow | null = null;

  constructor(keyName: string) {
    this.#keyName = keyName;
  }

  /** True while a quoted field continues on the next line. */
  get isInsideRow(): boolean {
    return this.#open !== null;
  }

  /** Returns null if the line does not complete a row of data. Throws CliError that names the row's first line. */
  parse(line: Buffer, number: number): RecordInput | null {
    const text = line.toString('latin1');
    if (this.#header === null && this.#open === null && SEPARATOR_LINE.test(text)) return null;
    this.#open ??= { row: new CsvRow(this.#header?.separator ?? SEPARATORS), firstLine: number, text: '' };
    const open = this.#open;
    open.text += number === open.firstLine ? text : `\n${text}`;
    try {
      if (open.text.length > LINE_SIZE_MAX)
        throw new RangeError(`${UNCLOSED} within ${exactSize(LINE_SIZE_MAX)}`);
      if (!open.row.add(text)) return null;
      this.#open = null;
      return this.#recordOf(open, number === open.firstLine ? line : Buffer.from(open.text, 'latin1'));
    } catch (error) {
      if (!(error instanceof RangeError)) throw error;
      throw new CliError(`line ${open.firstLine}: ${error.message}`);
    }
  }

  /** Call this at the end of the input. Throws CliError. */
  end(): void {
    if (this.#open !== null)
      throw new CliError(`line ${this.#open.firstLine}: ${UNCLOSED}; add the missing "`);
  }

  #recordOf({ row: { fields }, text }: OpenRow, value: Buffer): RecordInput | null {
    // Spreadsheets save empty rows and columns as bare separators.
    const count = fields.findLastIndex((field) => field !== '') + 1;
    if (count === 0) return null;
    if (this.#header === null) {
      this.#header = parseHeader(text, this.#keyName);
      return null;
    }
    const { columns, keyColumn, separator } = this.#header;
    if (isRepeatedHeader(columns, fields)) return null;
    if (count > columns.length) {
      const problem = `the row has ${count} fields, but the header has ${columns.length}`;
      throw new RangeError(`${problem}; a field that contains ${JSON.stringify(separator)} must be quoted`);
    }
    return { key: this.#keyOf(fields[keyColumn] ?? ''), value };
  }

  #keyOf(field: string): Buffer {
    const key = Buffer.from(textOfField(field), 'latin1');
    if (key.length > 0 && isUtf8(key)) return key;
    const problem =
      key.length === 0 ? 'is empty; every row must have a key' : 'is not UTF-8; save the file as UTF-8';
    throw new RangeError(`the column "${excerpt(this.#keyName)}" ${problem}`);
  }
}

/** Concatenated files repeat their header. With one column, such a row may also be data. Throws RangeError. */
function isRepeatedHeader(columns: readonly string[], fields: readonly string[]): boolean {
  const first = columns.find((column) => column !== '')!;
  if (columns.length === 1 || !fields.includes(first)) return false;
  if (columns.every((column, i) => column === fields[i])) return true;
  const names = new Set(fields);
  if (!columns.every((column) => names.has(column))) return false;
  throw new RangeError(
    'the header is repeated with its columns in another order; import each file separately',
  );
}
