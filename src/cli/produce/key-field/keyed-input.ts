// `sidelog produce --key-field NAME`: reads ordinary NDJSON or CSV, and takes each record's key from a field. The first
// line that is not blank decides the format.
import type { RecordInput } from '../../../client/client.ts';
import { CliError, Exit, type OptionSpecs, type OptionValues } from '../../command.ts';
import { textLines } from '../input-lines.ts';
import { isBlank } from '../../record-json.ts';
import { CsvRecords } from './csv-records.ts';
import { jsonKey } from './json-key.ts';

const OPTION = 'key-field';
/** An object, or the start of an array, which gets its own advice. A CSV column may be named `[id]`. */
const JSON_START = /^\s*(\{|\[\s*([{[\]"]|$))/;

export const KEY_FIELD_OPTION: OptionSpecs = {
  [OPTION]: {
    type: 'string',
    hint: 'NAME',
    help: 'take each key from this field of NDJSON, or this column of CSV',
  },
};

export const KEY_FIELD_DETAILS = `--key-field NAME reads one JSON object per line, or CSV with a header row. Each object or row
is stored as a value, and its field NAME, such as id or customer.id, is the key. The command
stops at the first one without a key.`;

/** Returns undefined if the option is not given. `value` is the operand VALUE. Throws CliError (usage). */
export function keyFieldOption(values: OptionValues, value: string | undefined): KeyedInput | undefined {
  const name = values[OPTION] as string | undefined;
  if (name === undefined) return undefined;
  if (name === '') throw new CliError(`--${OPTION} must name a field, such as id`, Exit.usage);
  const other = ['key', 'tombstone'].find((flag) => values[flag] !== undefined);
  if (other !== undefined) throw new CliError(`--${OPTION} cannot be combined with --${other}`, Exit.usage);
  if (values['input'] !== undefined && values['input'] !== 'text') {
    const advice = 'it detects NDJSON and CSV automatically, so omit --input';
    throw new CliError(`--${OPTION} cannot be combined with --input; ${advice}`, Exit.usage);
  }
  return new KeyedInput(name, value !== undefined);
}

export class KeyedInput {
  readonly #name: string;
  /** Null until a line has shown the format. */
  #format: 'json' | CsvRecords | null;
  readonly #isOperand: boolean;

  /** An operand is one record, so it must be JSON: CSV would need a header. */
  constructor(name: string, isOperand: boolean) {
    this.#name = name;
    this.#isOperand = isOperand;
    this.#format = isOperand ? 'json' : null;
  }

  /** Like `textLines`, but throws CliError if the input ends inside a row. */
  async *split(...input: Parameters<typeof textLines>): AsyncGenerator<Buffer[]> {
    yield* textLines(...input);
    if (this.#format instanceof CsvRecords) this.#format.end();
  }

  /** Returns null if the line does not complete a record. Throws CliError. */
  parse(line: Buffer, number: number): RecordInput | null {
    const isInsideRow = this.#format instanceof CsvRecords && this.#format.isInsideRow;
    if (!isInsideRow && !this.#isOperand && isBlank(line)) return null;
    this.#format ??= JSON_START.test(line.toString('latin1')) ? 'json' : new CsvRecords(this.#name);
    if (this.#format !== 'json') return this.#format.parse(line, number);
    return { key: jsonKey(line, number, this.#name), value: line };
  }
}
