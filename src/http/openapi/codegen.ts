// Derives /v1/openapi-codegen.json from the exact document, so the two always have the same operations. The
// derived document uses OpenAPI 3.0, which more generators support, and has no unions.
import { JSON_TYPE } from '../answer.ts';
import type { Schema } from '../fields.ts';
import { openApiDocument } from './document.ts';
import { json } from './parts.ts';
import { PlainSchemas } from './plain-schema.ts';
import { type Properties, ref } from './schemas.ts';

/** A request body or a response. */
interface Message {
  content?: Record<string, { schema?: Schema }>;
}

interface Parameters {
  parameters?: { name: string; schema: Schema }[];
}

interface Operation extends Parameters {
  operationId: string;
  requestBody?: Message;
  responses: Record<string, Message>;
}

interface Document {
  info: object;
  paths: Record<string, Parameters & Record<string, Operation>>;
  components: { schemas: Properties; responses: Record<string, Message> };
}

/**
 * A generated method expects JSON, so it cannot use server-sent events. Java and Rust pass parameters by position,
 * so `scan` would break the existing calls of an application that regenerates its client.
 */
const OMITTED_PARAMETERS = ['live', 'lastEventId', 'scan'];
const DESCRIPTION = 'The JSON API, simplified for code generators. /v1/openapi.json has the exact schemas.';

export function codegenDocument(): object {
  const document = openApiDocument() as Document;
  const { components } = document;
  const plain = new PlainSchemas(components.schemas);
  components.schemas = plain.components();
  for (const response of Object.values(components.responses)) convertMessage(plain, response);
  for (const { parameters = [], ...operations } of Object.values(document.paths)) {
    for (const parameter of parameters) parameter.schema = plain.convert(parameter.schema);
    for (const operation of Object.values(operations)) convertOperation(plain, operation, components.schemas);
  }
  return {
    ...document,
    openapi: '3.0.3',
    info: { ...document.info, description: DESCRIPTION },
    servers: [{ url: 'http://127.0.0.1:8400' }],
  };
}

/** A generated method has one return type, so different success schemas are merged and added to `schemas`. */
function convertOperation(plain: PlainSchemas, operation: Operation, schemas: Properties): void {
  const { operationId, parameters = [], requestBody = {}, responses } = operation;
  for (const parameter of parameters) parameter.schema = plain.convert(parameter.schema);
  operation.parameters &&= parameters.filter(({ name }) => !OMITTED_PARAMETERS.includes(name));
  const successes = Object.entries(responses)
    .filter(([status, response]) => status.startsWith('2') && schemaOf(response) !== undefined)
    .map(([, response]) => response);
  const exact = successes.map((response) => schemaOf(response)!);
  for (const message of [requestBody, ...Object.values(responses)]) convertMessage(plain, message);
  if (new Set(exact.map(({ $ref }) => $ref)).size <= 1) return;
  const name = `${operationId[0]!.toUpperCase()}${operationId.slice(1)}Response`;
  schemas[name] = plain.merge(exact, 'every');
  for (const response of successes) Object.assign(response, { content: json(ref(name)) });
}

/** Keeps only the JSON form, because a generated method supports one media type. */
function convertMessage(plain: PlainSchemas, message: Message): void {
  const schema = schemaOf(message);
  if (schema !== undefined) Object.assign(message, { content: json(plain.convert(schema)) });
}

function schemaOf({ content }: Message): Schema | undefined {
  return content?.[JSON_TYPE]?.schema;
}
