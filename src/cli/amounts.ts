// Size and duration options that accept a number without a unit and print a warning for it. Options that
// control data deletion do not use these parsers: `30`, meant as days but read as milliseconds, would empty a
// log.
import { parseDurationOrMs, parseSizeOrBytes, type Warn } from '../text/units.ts';
import type { OptionValues } from './command.ts';
import { parsedOption } from './connection.ts';
import { writeWarning } from './output/stdout.ts';

/** Bytes; undefined when the option is not given. Throws CliError. */
export function sizeOption(values: OptionValues, name: string): number | undefined {
  return parsedOption(values, name, (text) => parseSizeOrBytes(text, warnAbout(name)));
}

/** Milliseconds; undefined when the option is not given. Throws CliError. */
export function durationOption(values: OptionValues, name: string): number | undefined {
  return parsedOption(values, name, (text) => parseDurationOrMs(text, warnAbout(name)));
}

export function warnAbout(option: string): Warn {
  return (message) => writeWarning(`--${option}: ${message}`);
}
