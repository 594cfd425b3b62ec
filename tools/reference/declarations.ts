// The reference's log events, error codes and feature bits. Each is a table row that begins with its name.
import type { EventTable } from '../../src/text/events/declaration.ts';
import { EVENTS_BY_AREA } from '../../src/text/events/events.ts';
import * as wire from '../../src/wire/errors.ts';
import { FEATURE_TABLE } from '../../src/wire/features.ts';
import {
  type ErrorExplanation,
  type ErrorExplanations,
  HTTP_ERRORS,
  LIBRARY_ERRORS,
  PROTOCOL_ERRORS,
  SQS_ERRORS,
} from './errors.ts';
import { type Cells, code, sentence, table } from './markdown.ts';

const CLASSES: Readonly<Record<string, number>> = {
  retriable: wire.CLASS_RETRIABLE,
  'outcome unknown': wire.CLASS_OUTCOME_UNKNOWN,
  fatal: wire.CLASS_FATAL,
  redirect: wire.CLASS_REDIRECT,
};

/** Turns the commands, flags and page names of a log line into code and links. */
function asMarkdown(text: string): string {
  const anchor = (heading: string): string => heading.toLowerCase().replaceAll(' ', '-');
  return text
    .replace(
      /"([^"]+)" in docs\/(\S+\.md)/g,
      (_, heading, page) => `[${heading}](../../${page}#${anchor(heading)})`,
    )
    .replace(/docs\/(\S+\/(\S+)\.md)/g, '[$2](../../$1)')
    .replace(/"(sidelog [^"]+)"|(--[a-z-]+)/g, (_, command, flag) => code(command ?? flag));
}

function eventSection([area, events]: [string, EventTable]): string {
  const warnings: Cells[] = [];
  const others: Cells[] = [];
  for (const [name, { message, remedy }] of Object.entries(events)) {
    if (remedy === undefined) others.push([code(name), asMarkdown(message)]);
    else warnings.push([code(name), asMarkdown(`${message} ${sentence(remedy)}`)]);
  }
  return [
    `## ${area} events`,
    table(['warning or error', 'meaning and remedy'], warnings),
    table(['info or debug', 'meaning'], others),
  ].join('\n\n');
}

export const eventSections = (): string => Object.entries(EVENTS_BY_AREA).map(eventSection).join('\n\n');

const explained = ({ meaning, remedy }: ErrorExplanation): string => `${meaning} ${remedy}`;

function errorTable(errors: ErrorExplanations): string {
  const rows = Object.entries(errors).map(([name, explanation]) => [code(name), explained(explanation)]);
  return table(['code', 'meaning and remedy'], rows);
}

export function errorSections(): string {
  const explanations: ErrorExplanations = PROTOCOL_ERRORS;
  const rows = [...wire.ERROR_TABLE].map(([number, { name, class: bits }]) => {
    const classes = Object.keys(CLASSES).filter((word) => bits & CLASSES[word]);
    return [code(name), [number, ...classes].join(', '), explained(explanations[name])];
  });
  return [
    table(['code', 'number, class', 'meaning and remedy'], rows),
    '## Errors of signed links',
    errorTable(HTTP_ERRORS),
    '## Errors of the libraries',
    errorTable(LIBRARY_ERRORS),
    '## Errors of the SQS API',
    errorTable(SQS_ERRORS),
  ].join('\n\n');
}

export function featureTable(): string {
  const rows = Object.values(FEATURE_TABLE).map(({ specName, bit, description }) => [
    code(specName),
    bit,
    description,
  ]);
  return table(['feature', 'bit', 'adds'], rows);
}
