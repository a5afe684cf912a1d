import type { TSchema } from 'typebox';
import { errorSchema } from '../../contract/index.ts';
import type { Route } from '../http/route.ts';

/** A route of `/ruche/v1`, with what the OpenAPI description needs to know about it. */
export interface Operation {
  readonly id: string;
  readonly summary: string;
  readonly route: Route;
  /** The description of each query parameter. */
  readonly query?: Readonly<Record<string, string>>;
  /** The schema of the JSON body. */
  readonly request?: TSchema;
  /** For a stream, this is the schema of one line. */
  readonly response: TSchema;
  /** Defaults to `application/json`. */
  readonly contentType?: string;
}

/** Returns an OpenAPI 3.1 document. Every schema that has a title becomes a component. */
export function openApiDocument(operations: readonly Operation[]): object {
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
  const schema = { type: 'string' };
  const paths: Record<string, object> = {};
  for (const { id, summary, route, query = {}, request, response, contentType } of operations) {
    const operation = {
      operationId: id,
      summary,
      parameters: [
        ...Array.from(route.path.matchAll(/\{(\w+)\}/g), ([, name]) => ({ name, in: 'path', required: true, schema })),
        ...Object.entries(query).map(([name, description]) => ({ name, in: 'query', description, schema })),
      ],
      ...(request && { requestBody: { required: true, content: content(request) } }),
      responses: {
        200: { description: 'Success', content: content(response, contentType) },
        default: { description: 'Failure', content: content(errorSchema) },
      },
    };
    paths[route.path] = { ...paths[route.path], [route.method.toLowerCase()]: operation };
  }
  return { openapi: '3.1.0', info: { title: 'Ruche API', version: '1' }, paths, components: { schemas } };
}
