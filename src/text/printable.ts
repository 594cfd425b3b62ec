// Text of others, such as the name in a certificate, made safe to show in a terminal.

/** Control characters, line separators, and the marks that change the direction of writing. */
const UNSAFE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu;

/** `text` with each character that a terminal would act on written as `\uXXXX`. */
export function printable(text: string): string {
  return text.replace(UNSAFE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

/** The same for text of several lines: tabs and line feeds stay. JSON keeps its meaning. */
export function printableLines(text: string): string {
  return text.replace(/[^\t\n]+/g, printable);
}
