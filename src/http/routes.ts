// The routes under /v1/. Feature routes (features.ts) are loaded lazily, when a path matches no core route.
import { isLevel } from '../text/logger.ts';
import { answerJson, LEVEL_PATH, STREAM_PATH } from './answer.ts';
import type { Call, Methods } from './call.ts';
import { HttpError } from './http-error.ts';
import { LOG, LOGS } from './logs/log-routes.ts';
import { POSITION, POSITIONS } from './logs/position-routes.ts';
import { RECORDS } from './logs/record-routes.ts';
import { type Route, Router } from './route-table.ts';
import { STREAM } from './streams/stream-routes.ts';

const LEVEL: Methods = { GET: level, HEAD: level, POST: level };
const OPENAPI: Methods = { GET: openApi, HEAD: openApi };
const ROUTER = new Router([
  ['/v1/logs/{log}/records', RECORDS],
  ['/v1/logs', LOGS],
  ['/v1/logs/{log}', LOG],
  ['/v1/logs/{log}/positions', POSITIONS],
  ['/v1/logs/{log}/positions/{position}', POSITION],
  ['/v1/admin/level', LEVEL],
  ['/v1/openapi.json', OPENAPI],
  ['/v1/openapi-codegen.json', { GET: openApiForCodegen, HEAD: openApiForCodegen }],
]);

let featureRouter: Router | null = null;
let keyStream: Methods | null = null;

/** Finds a core route. If it returns null, the caller should try `ofFeatures`. */
export function ofLogs(path: string): Route | null {
  if (path === LEVEL_PATH) return { methods: LEVEL, names: {} };
  return path.startsWith(STREAM_PATH) ? ofStream(path) : ROUTER.find(path);
}

/** Returns null for a stream under a key until its handlers are loaded. */
function ofStream(path: string): Route | null {
  const slash = path.indexOf('/', STREAM_PATH.length);
  if (slash < 0) return { methods: STREAM, names: { log: path.slice(STREAM_PATH.length) } };
  if (keyStream === null) return null;
  return {
    methods: keyStream,
    names: { log: path.slice(STREAM_PATH.length, slash) },
    rest: path.slice(slash),
  };
}

/** Rejects with HttpError if there is no such path. */
export async function ofFeatures(path: string): Promise<Route> {
  if (path.startsWith(STREAM_PATH)) {
    keyStream ??= (await import('./streams/keyed/routes.ts')).KEY_STREAM;
    return ofStream(path)!;
  }
  featureRouter ??= await loadFeatures();
  const route = featureRouter.find(path);
  if (route !== null) return route;
  throw new HttpError(
    404,
    'there is no such path, and names have no slashes: /v1/openapi.json lists the paths',
  );
}

async function loadFeatures(): Promise<Router> {
  const { ROUTE_TABLES } = await import('./features.ts');
  const entries = ROUTE_TABLES.flatMap(({ routes }) => Object.entries(routes));
  return new Router(entries.map(([path, { methods }]) => [path, methods] as const));
}

/** Responds with the server's logging level. POST sets the level first. */
function level({ request, response, ports, identity, query }: Call): void {
  if (!ports.isAdmin(request)) {
    const advice = 'SIGUSR2 to sidelog serve turns level debug on and off, too';
    throw new HttpError(403, `this needs an administrator; ${advice}`);
  }
  if (request.method === 'POST') {
    const wanted = query.get('to') ?? '';
    if (!isLevel(wanted)) throw new HttpError(400, 'to is not accepted; expected debug, info, warn or error');
    ports.logger.setLevel(wanted, identity.name);
  }
  answerJson(response, 200, { level: ports.logger.level });
}

async function openApi({ response }: Call): Promise<void> {
  const { openApiDocument } = await import('./openapi/document.ts');
  answerJson(response, 200, openApiDocument());
}

async function openApiForCodegen({ response }: Call): Promise<void> {
  const { codegenDocument } = await import('./openapi/codegen.ts');
  answerJson(response, 200, codegenDocument());
}
