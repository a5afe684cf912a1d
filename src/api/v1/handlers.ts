import type { Encodable, OperationOf, RequestOf, ResponseOf, V1Endpoint } from '../../contract/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { JsonResponse, ListResponse, StreamResponse } from '../http/response.ts';

type Document<Body> = JsonResponse<Body> | (Body extends ReadonlyArray<infer Item> ? ListResponse<Item> : never);

/** The response that the contract requires of an endpoint. */
export type Reply<E extends V1Endpoint> =
  OperationOf<E> extends { contentType: infer Type }
    ? StreamResponse & { readonly contentType: Type }
    : Document<Encodable<ResponseOf<E>>>;

type KeysOf<Operation, Part extends string> = Operation extends Record<Part, infer Schemas> ? keyof Schemas : never;

/** The names of the query parameters in the contract of an endpoint. */
export type ParameterOf<E extends V1Endpoint> = string &
  (KeysOf<OperationOf<E>, 'query'> | KeysOf<OperationOf<E>, 'requiredQuery'>);

/** The handlers of some endpoints. Each gets the request's body after it has been checked against its schema. */
export type Handlers = {
  readonly [E in V1Endpoint]?: (exchange: Exchange<ParameterOf<E>>, body: RequestOf<E>) => Reply<E> | Promise<Reply<E>>;
};
