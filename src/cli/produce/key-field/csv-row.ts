// Splits one CSV row into fields (RFC 4180). A quoted field may continue on the next line. The text is Latin-1, so that
// each character stands for one byte of the input.

/** Bounds the memory of a row. A spreadsheet has at most 16,384 columns. */
const FIELDS_MAX = 65_536;
const QUOTE = 0x22;

type State = 'start' | 'unquoted' | 'quoted' | 'closed';

export class CsvRow {
  /**
   * The finished fields, without their enclosing quotes. Unquoted fields are trimmed. Each quote inside a field is
   * doubled, because most fields are only counted; `textOfField` undoes that.
   */
  readonly fields: string[] = [];
  readonly #separators: string;
  #state: State = 'start';
  #field = '';

  /** Each character of `separators` ends a field. */
  constructor(separators: string) {
    this.#separators = separators;
  }

  /** Returns true if the line completes the row. Throws RangeError. */
  add(line: string): boolean {
    for (let at = 0; at < line.length;) {
      at = this.#state === 'quoted' ? this.#readQuoted(line, at) : this.#readOutsideQuotes(line, at);
    }
    if (this.#state === 'quoted') {
      this.#field += '\n';
      return false;
    }
    this.#endField();
    return true;
  }

  /** Returns the position after the characters that it has consumed. */
  #readQuoted(line: string, from: number): number {
    let end = from;
    for (; end < line.length; end++) {
      if (line.charCodeAt(end) !== QUOTE) continue;
      if (end + 1 === line.length || line.charCodeAt(end + 1) !== QUOTE) break;
      end++;
    }
    this.#field += line.slice(from, end);
    if (end < line.length) this.#state = 'closed';
    return end + 1;
  }

  /** Returns the position after the characters that it has consumed. */
  #readOutsideQuotes(line: string, from: number): number {
    const character = line[from]!;
    if (this.#separators.includes(character)) {
      this.#endField();
    } else if (isSpace(character)) {
      // Spaces around a field only align it.
    } else if (this.#state === 'closed') {
      throw new RangeError(
        'text follows a closing quote; a quote inside a quoted field must be written as ""',
      );
    } else if (character === '"') {
      this.#state = 'quoted';
    } else {
      return this.#readUnquoted(line, from);
    }
    return from + 1;
  }

  /** Returns the position of the next separator, or the end of the line. */
  #readUnquoted(line: string, from: number): number {
    let end = from;
    while (end < line.length && !this.#separators.includes(line[end]!)) end++;
    let textEnd = end;
    while (isSpace(line[textEnd - 1]!)) textEnd--;
    const text = line.slice(from, textEnd);
    this.#field = text.includes('"') ? text.replaceAll('"', '""') : text;
    this.#state = 'unquoted';
    return end;
  }

  #endField(): void {
    if (this.fields.length === FIELDS_MAX)
      throw new RangeError(`a row must have at most ${FIELDS_MAX} fields`);
    this.fields.push(this.#field);
    this.#field = '';
    this.#state = 'start';
  }
}

export function textOfField(field: string): string {
  return field.replaceAll('""', '"');
}

function isSpace(character: string): boolean {
  return character === ' ' || character === '\t';
}
