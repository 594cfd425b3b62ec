// The names under which the composition root and the command line know api.ts.
export { Api as Streams, LEVEL_PATH } from './api.ts';
export type { ApiPorts as StreamPorts } from './call.ts';
