import type { TProperties, TSchema } from 'typebox';

export const V1_PREFIX = '/ruche/v1';

export type Method = 'GET' | 'POST' | 'PUT' | 'DELETE';

/** Everything that the server, its clients and the OpenAPI document must agree on about one endpoint. */
export interface Operation {
  readonly id: string;
  readonly summary: string;
  /** The values of `api/http/route-info.ts` that select the access rule and name the action in the audit log. */
  readonly permission: readonly [resource: string, verb: string];
  /** Set if the endpoint needs no login. */
  readonly isPublic?: true;
  /** Set if the response may take longer than 20 seconds. */
  readonly deadline?: 'unbounded';
  readonly requiredQuery?: TProperties;
  /** The optional query parameters. A list is a parameter that can be repeated. */
  readonly query?: TProperties;
  /** The schema of the JSON body. */
  readonly request?: TSchema;
  /** The content type of a body that is not JSON. */
  readonly upload?: string;
  /** For a stream of JSON lines, this is the schema of one line. */
  readonly response: TSchema;
  /** Set if the response is a stream. */
  readonly contentType?: string;
}

/** Each key is a method and a path below `V1_PREFIX`, in which `{name}` stands for one segment. */
export type Operations = Readonly<Record<`${Method} /${string}`, Operation>>;

/** Splits a key of `Operations` into its method and its full path pattern. */
export function parseV1Endpoint(endpoint: string): { readonly method: Method; readonly path: string } {
  const [method, path] = endpoint.split(' ') as [Method, string];
  return { method, path: V1_PREFIX + path };
}
