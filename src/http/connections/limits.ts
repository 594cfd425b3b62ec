// The path and the limits of the list of connections, which the server and the command share.
export const CONNECTIONS_PATH = '/v1/admin/connections';
export const LISTED_CONNECTIONS_DEFAULT = 1000;
/** The highest default of `--max-connections`. */
export const LISTED_CONNECTIONS_MAX = 10_000;
