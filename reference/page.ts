// Makes the text of docs/reference.md from the declarations in the code.
import { readFileSync } from 'node:fs';
import { flagOf } from '../src/cli/command.ts';
import { serveCommand } from '../src/cli/serve.ts';
import { accepted, environmentName, flagName, SETTINGS } from '../src/start/config.ts';
import { alertsTable, metricsTable } from './monitoring.ts';
import { commandSections } from './commands.ts';
import { errorSections, eventSections, featureTable } from './declarations.ts';
import { code, head, row } from './markdown.ts';

/** The tree of a data directory, with a note for each file. */
export const FILES = /```\n(data\/\n[^`]*)```/.exec(readFileSync('docs/storage-format.md', 'utf8'))![1]!;

function settings(): string {
  return SETTINGS.map((setting) => {
    const { key, kind, help, fallback } = setting;
    const spec = serveCommand.options[flagName(key)]!;
    const heading = spec.heading === undefined ? '' : `\n**${spec.heading}**\n\n${head('flag, variable, key', 'default', 'meaning')}\n`;
    const range = ['size', 'duration', 'count'].includes(kind) ? (/ \(.*\)$/.exec(accepted(setting)) ?? '') : '';
    return heading + row([flagOf(flagName(key), spec), environmentName(key), key].map(code).join('<br>'), key === 'nodeName' ? 'the host name' : (fallback ?? ''), help + range);
  }).join('\n');
}

export const referenceText = (): string => `# Reference

[Settings](#settings) · [Commands](#commands) · [Metrics](#metrics) · [Status warnings](#status-warnings) ·
[Log events](#log-events) · [Error codes](#error-codes) · [Feature bits](#feature-bits) · [Files](#files)

\`npm run reference\` generates this page from the code. Do not edit it by hand.

## Settings

These apply to \`sidelog serve\` and \`sidelog run\`.
[Settings](reference/settings.md) explains the file, units and precedence.
${settings()}

## Commands

${commandSections()}

## Metrics

Certificate metrics appear only with TLS, and those of peers, members and gossip only in a cluster.
[Monitoring](operating/monitoring.md#alerts) says which are worth an alert.

${metricsTable()}

## Status warnings

${alertsTable()}

## Log events

Each line of the server's log has an \`event\` and a \`message\`. Match on the event, because messages may change.
Warnings and errors also have an \`effect\` and a \`remedy\`, which can be more specific than the one listed here.

${eventSections()}

## Error codes

*Retriable*: the request may be sent again. *Outcome unknown*: it may have taken effect. *Fatal*: the connection closes.
*Redirect*: another node may serve it. See also [HTTP statuses](guides/http.md#errors).

${errorSections()}

## Feature bits

Client and server negotiate these extensions of [the protocol](protocol.md) when they connect.

${featureTable()}

## Files

[The storage format](storage-format.md) lists the files of a data directory. For the files that you provide, see
[Security](operating/security.md).
`;
