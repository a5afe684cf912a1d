import type { TProperties, TSchema } from 'typebox';
import { binary, errorSchema, type Operation, operations, parseV1Endpoint } from '../../contract/index.ts';
import { COMMAND } from '../../model/index.ts';
import { SESSION_COOKIE, SESSION_KEY_HEADER } from '../access/identity.ts';

const info = {
  title: 'Ruche API',
  version: '1',
  description: "The security schemes apply to the HTTPS endpoint. A node's Unix socket needs no credentials.",
};
const securitySchemes = {
  token: { type: 'http', scheme: 'bearer', description: `A token from \`${COMMAND.tokenCreate}\`.` },
  certificate: { type: 'mutualTLS', description: `The client certificate from \`${COMMAND.login}\`.` },
  sessionCookie: { type: 'apiKey', in: 'cookie', name: SESSION_COOKIE },
  sessionKey: { type: 'apiKey', in: 'header', name: SESSION_KEY_HEADER, description: 'The `SessionKey` of the login.' },
};
const security = [{ token: [] }, { certificate: [] }, { sessionCookie: [], sessionKey: [] }];

/** Returns an OpenAPI 3.1 document. Every schema that has a title becomes a component. */
export function openApiDocument() {
  const schemas: Record<string, unknown> = {};
  const withReferences = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(withReferences);
    if (typeof value !== 'object' || value === null) return value;
    const copy = Object.fromEntries(Object.entries(value).map(([key, field]) => [key, withReferences(field)]));
    if (typeof copy.title !== 'string') return copy;
    schemas[copy.title] = copy;
    return { $ref: `#/components/schemas/${copy.title}` };
  };
  const content = (schema: TSchema, type = 'application/json') => ({ [type]: { schema: withReferences(schema) } });
  const paths: Record<string, Record<string, object>> = {};
  for (const [endpoint, operation] of Object.entries<Operation>(operations)) {
    const { id, summary, isPublic, requiredQuery, query, request, upload, response, contentType } = operation;
    const { method, path } = parseV1Endpoint(endpoint);
    paths[path] ??= {};
    paths[path][method.toLowerCase()] = {
      operationId: id,
      summary,
      ...(isPublic && { security: [] }),
      parameters: [...pathParameters(path), ...queryParameters(true, requiredQuery), ...queryParameters(false, query)],
      ...((request || upload) && { requestBody: { required: true, content: content(request ?? binary, upload) } }),
      responses: {
        200: { description: 'Success', content: content(response, contentType) },
        default: { $ref: '#/components/responses/Failure' },
      },
    };
  }
  const responses = { Failure: { description: 'Failure', content: content(errorSchema) } };
  return { openapi: '3.1.0', info, security, paths, components: { securitySchemes, responses, schemas } };
}

function pathParameters(path: string): object[] {
  return Array.from(path.matchAll(/\{(\w+)\}/g), ([, name]) => {
    return { name, in: 'path', required: true, schema: { type: name === 'number' ? 'integer' : 'string' } };
  });
}

function queryParameters(required: boolean, schemas: TProperties = {}): object[] {
  return Object.entries<{ description?: string }>(schemas).map(([name, { description, ...schema }]) => {
    return { name, in: 'query', required, description, schema };
  });
}
