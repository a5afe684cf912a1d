import type { Duplex } from 'node:stream';

/** The result of a handler. The server writes it, and handlers never access the socket. */
export type ApiResponse =
  | JsonResponse
  | { readonly kind: 'text'; readonly status: number; readonly text: string; readonly headers?: ResponseHeaders }
  /** A response with no body or content type, which Docker sends for updates and deletions. */
  | { readonly kind: 'empty'; readonly status: number; readonly headers?: ResponseHeaders }
  /** A complete body that is sent unchanged. `headers` must describe it. */
  | { readonly kind: 'bytes'; readonly status: number; readonly body: Buffer; readonly headers: ResponseHeaders }
  | ListResponse
  | UpgradeResponse
  | StreamResponse;

export interface JsonResponse<Body = unknown> {
  readonly kind: 'json';
  readonly status: number;
  readonly body: Body;
  readonly headers?: ResponseHeaders;
}

export interface StreamResponse {
  readonly kind: 'stream';
  readonly status: number;
  readonly contentType?: string;
  readonly headers?: ResponseHeaders;
  /** Chunks are pulled one at a time, only as fast as the client reads. */
  readonly chunks: AsyncIterable<Uint8Array | string>;
}

/** A JSON array that is encoded in slices, so that a large one does not block the event loop. */
export interface ListResponse<Item = unknown> {
  readonly kind: 'list';
  readonly status: 200;
  /** The API representations, computed lazily. An element is `undefined` if its object was filtered out. */
  readonly elements: Iterable<Item | undefined>;
}

/** Switches the connection to a raw stream. */
export interface UpgradeResponse {
  readonly kind: 'upgrade';
  readonly status: number;
  readonly statusText: string;
  readonly headers: ResponseHeaders;
  /** True if `takeOver` writes the status line and the headers itself. */
  readonly writesHead?: true;
  /** Called after the headers have been written. `head` is what the client has sent beyond the request body. */
  takeOver(socket: Duplex, head: Buffer): Promise<void>;
}

export type ResponseHeaders = Readonly<Record<string, string | string[]>>;

export const json = <Body>(body: Body, status = 200): JsonResponse<Body> => ({ kind: 'json', status, body });
export const empty = (status = 200): ApiResponse => ({ kind: 'empty', status });

/** Returns a list response that maps each object with `toApi`. Objects that map to `undefined` are omitted. */
export function list<T, Item>(objects: Iterable<T>, toApi: (object: T) => Item | undefined): ListResponse<Item> {
  // Copy the references now, because the store's live indexes may change between slices.
  const copied = Array.from(objects);
  return { kind: 'list', status: 200, elements: mapLazily(copied, toApi) };
}

function* mapLazily<T, Item>(objects: readonly T[], toApi: (object: T) => Item): Generator<Item> {
  for (const object of objects) yield toApi(object);
}

/**
 * Fetches the first item of a stream and returns an equivalent stream. An early failure is thrown here, where it can
 * still become an error status. The consumer is responsible for ending the returned stream.
 */
export async function prefetchFirst<T>(stream: AsyncIterable<T>): Promise<AsyncIterable<T>> {
  const iterator = stream[Symbol.asyncIterator]();
  return resume(await iterator.next(), iterator);
}

async function* resume<T>(first: IteratorResult<T>, iterator: AsyncIterator<T>): AsyncGenerator<T> {
  try {
    for (let next = first; next.done !== true; next = await iterator.next()) yield next.value;
  } finally {
    await iterator.return?.();
  }
}
