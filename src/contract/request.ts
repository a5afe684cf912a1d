// This file imports only the types of the operations, so that the dashboard's bundle contains no schemas.
import type { Static, TProperties } from 'typebox';
import { type Method, parseV1Endpoint } from './operation.ts';
import type { Encodable, OperationOf, RequestOf, ResponseOf, V1Endpoint } from './operations.ts';

/** A request that `fetchApi` of the commands, or `send` and `useApi` of the dashboard, can send. */
export interface V1Request<Response> {
  readonly endpoint: V1Endpoint;
  readonly method: Method;
  /** The encoded path with its query. */
  readonly path: string;
  readonly body: object | undefined;
  /** It is never set. It only carries the type of the response. */
  readonly response?: Response;
}

type PathParameter<Path> = Path extends `${string}{${infer Name}}${infer Rest}` ? Name | PathParameter<Rest> : never;

/** A number can also be the text that a user has typed, which the server validates. */
type QueryValue<T> = T extends number ? number | string : T;
type QueryPart<Operation, Part extends string> =
  Operation extends Record<Part, infer Schemas extends TProperties>
    ? { [Name in keyof Schemas]: QueryValue<Static<Schemas[Name]>> }
    : unknown;
export type QueryOf<E extends V1Endpoint> = Encodable<
  QueryPart<OperationOf<E>, 'requiredQuery'> & Partial<QueryPart<OperationOf<E>, 'query'>>
>;

/** Rejects unknown fields. TypeScript itself does that only for a literal, and not for a variable or a spread. */
type Exact<Actual, Expected> = Actual & NoInfer<Expected & KnownFields<Actual, NonNullable<Expected>>>;
type KnownFields<Actual, Expected> = Actual extends string | number
  ? Actual
  : Actual extends ReadonlyArray<infer Item>
    ? ReadonlyArray<KnownFields<Item, Expected[number & keyof Expected]>>
    : {
        [Key in keyof Actual]: Key extends keyof Expected
          ? KnownFields<Actual[Key], NonNullable<Expected[Key]>>
          : never;
      };

type Input<E extends V1Endpoint, Query, Body> = Record<PathParameter<E>, string | number> & {
  query?: Exact<Query, QueryOf<E>>;
  body?: Exact<Body, Encodable<RequestOf<E>>>;
} & Record<RequiredInput<E>, unknown>;

type RequiredInput<E extends V1Endpoint> =
  | PathParameter<E>
  | (OperationOf<E> extends { request: unknown } ? 'body' : never)
  | (OperationOf<E> extends { requiredQuery: unknown } ? 'query' : never);

/** The endpoints that need no input. */
type BareEndpoint = { [E in V1Endpoint]: [RequiredInput<E>] extends [never] ? E : never }[V1Endpoint];

/**
 * Builds a request for Ruche's own API from the parameters of its path, its `query` and its `body`.
 *
 * @example
 * const plan = await fetchApi(daemon, v1('POST /stacks/{name}/rollback', { name, body: { Revision: 3 } }));
 */
export function v1<E extends BareEndpoint>(endpoint: E): V1Request<ResponseOf<E>>;
export function v1<E extends V1Endpoint, const Query, const Body>(
  endpoint: E,
  input: Input<E, Query, Body>,
): V1Request<ResponseOf<E>>;
export function v1(endpoint: V1Endpoint, input: Record<string, unknown> = {}): V1Request<unknown> {
  const { method, path: pattern } = parseV1Endpoint(endpoint);
  const path = pattern.replace(/\{(\w+)\}/g, (_match, name: string) => encodeURIComponent(String(input[name])));
  const query = new URLSearchParams();
  for (const [name, values] of Object.entries(input.query ?? {}))
    for (const value of [values ?? []].flat()) query.append(name, String(value));
  return { endpoint, method, path: query.size === 0 ? path : `${path}?${query}`, body: input.body ?? undefined };
}
