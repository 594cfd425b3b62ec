// `sidelog connections`: lists the open connections of one node.
import {
  CONNECTIONS_PATH,
  LISTED_CONNECTIONS_DEFAULT,
  LISTED_CONNECTIONS_MAX,
} from '../http/connections/limits.ts';
import type { ConnectionList, ConnectionRow } from '../http/connections/list.ts';
import { printable } from '../text/printable.ts';
import { formatSize } from '../text/units.ts';
import { CONNECTION_PROTOCOLS } from '../wire/session/client-summary.ts';
import { type Command, Exit, type OptionValues } from './command.ts';
import { CONNECTION_OPTIONS, choiceOption, connectOptions, numberOption } from './connection.ts';
import { type Columns, counted, formatAge, JSON_OPTION, tableOf, wantsJson } from './output/output.ts';
import { printJson, writeStderr, writeStdout } from './output/stdout.ts';
import { fetchPage } from './page.ts';

const COLUMNS: Columns<ConnectionRow> = {
  ADDRESS: ({ address }) => address ?? 'unix socket',
  IDENTITY: ({ identity }) => identity ?? '-',
  PROTOCOL: ({ protocol, tls }) => (tls ? `${protocol} (TLS)` : protocol),
  AGE: ({ ageMs }) => formatAge(ageMs),
  RECEIVED: ({ receivedBytes }) => formatSize(receivedBytes),
  SENT: ({ sentBytes }) => formatSize(sentBytes),
  // The last column, so that a long name does not shift the others.
  CLIENT: ({ client }) => client ?? '-',
};

export const connectionsCommand: Command = {
  name: 'connections',
  summary: 'list the open connections of one node',
  options: {
    protocol: {
      type: 'string',
      hint: 'NAME',
      choices: CONNECTION_PROTOCOLS,
      help: `only this protocol: ${CONNECTION_PROTOCOLS.join(', ')}`,
    },
    limit: {
      type: 'string',
      hint: 'N',
      help: `list at most N connections (default ${LISTED_CONNECTIONS_DEFAULT}, up to ${LISTED_CONNECTIONS_MAX})`,
    },
    ...JSON_OPTION,
    ...CONNECTION_OPTIONS,
  },
  details: `Needs admin on *. The list is that of the first node in --to that responds, so in a cluster run the
command for each node. The connections with the most traffic come first. RECEIVED and SENT are the
node's totals since the connection was established.

IDENTITY is authenticated. CLIENT is whatever the client calls itself: the name option of a library,
the User-Agent of the latest HTTP request, or Kafka's client.id.`,
  async run({ values }) {
    const { node, total, connections } = await fetchList(values);
    if (wantsJson(values)) {
      for (const connection of connections) printJson({ node, ...connection });
    } else {
      const heading = printable(`Node ${node} has ${counted(total, connectionNoun(values))}.`);
      void writeStdout(`${heading}\n${total === 0 ? '' : `\n${tableOf(connections, COLUMNS)}`}`);
    }
    if (connections.length < total) {
      const listed = `only the ${connections.length} of ${total} connections with the most traffic are listed`;
      writeStderr(`sidelog: ${listed}; use --limit or --protocol to see others\n`);
    }
    return Exit.ok;
  },
};

function connectionNoun({ protocol }: OptionValues): string {
  return protocol === undefined ? 'connection' : `${protocol} connection`;
}

/** Rejects with CliError. */
async function fetchList(values: OptionValues): Promise<ConnectionList> {
  const limit = numberOption(values, 'limit', 1, LISTED_CONNECTIONS_MAX) ?? LISTED_CONNECTIONS_DEFAULT;
  const query = new URLSearchParams({ limit: String(limit) });
  if (values.protocol !== undefined) {
    query.set('protocol', choiceOption(values, 'protocol', CONNECTION_PROTOCOLS, 'native'));
  }
  return fetchPage<ConnectionList>(connectOptions(values), `${CONNECTIONS_PATH}?${query}`, 'connections');
}
