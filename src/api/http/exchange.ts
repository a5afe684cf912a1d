import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { Readable, type Writable } from 'node:stream';
import type { Credential, NodeId, Permissions, ServiceSpec, User } from '../../model/index.ts';
import { apiError } from '../errors.ts';
import type { Target } from './path.ts';
import type { QueryParams } from './query.ts';
import { readRequestBody } from './raw-body.ts';
import type { RouteInfo } from './route-info.ts';

/** The abort reason after a stream has ended. It is shared because capturing a stack trace is slow. */
const completed = new Error('the request completed');

/** How the client is connected. */
export type Caller =
  | { readonly kind: 'unix' }
  /** A container that mounts the API socket. It has full access. */
  | { readonly kind: 'mounted' }
  /** The read-only socket of this node, or of the node `nodeId`. */
  | { readonly kind: 'viewer'; readonly nodeId?: NodeId }
  /** A manager that forwards a request through a tunnel. The request has passed the pipeline of the first manager. */
  | { readonly kind: 'node'; readonly nodeId: NodeId }
  /** TCP without TLS, which is allowed only on the loopback interface. */
  | { readonly kind: 'tcp'; readonly address: string }
  /** TLS with a verified client certificate. `subject` is its distinguished name, for example `O=example, CN=alice`. */
  | { readonly kind: 'tls'; readonly address: string; readonly subject: string }
  /** The HTTPS endpoint, which anyone can reach. `fingerprint` is the SHA-256 digest of the client's certificate, in hex. */
  | { readonly kind: 'https'; readonly address: string; readonly fingerprint: string | undefined };

/** An authenticated user. The stored objects contain hashes, so log only their names and IDs. */
export interface Identity {
  readonly user: User;
  readonly credential: Credential;
  readonly permissions: Permissions;
}

/** Why access control rejected a request. The status alone does not show it, because a hidden object causes a 404. */
export interface Denial {
  readonly stage: 'authentication' | 'authorization';
  /** It contains no credential, secret or environment value. */
  readonly reason: string;
}

/** The object that a request acts on. */
export interface Subject {
  readonly id: string | undefined;
  readonly name: string | undefined;
  /** The spec that the rollback of a service restores. */
  readonly restoredSpec?: ServiceSpec;
  /** The services that use the result of a rotation. */
  readonly services?: readonly { readonly Spec: ServiceSpec }[];
  /** The name of the one-off task that the request has created. */
  readonly run?: string;
  /** The clone that the request has started, and the IDs of the snapshots that it gets. */
  readonly clone?: { readonly name: string; readonly snapshots: readonly string[] };
  /** The revision that a request for a stack submits. */
  readonly revision?: {
    readonly number: number;
    readonly copyOf: number | undefined;
    readonly specs: readonly ServiceSpec[];
    /** The names of the services that it creates, changes or removes. */
    readonly changed: readonly string[];
  };
}

/** The result of routing a request. */
export interface ResolvedRequest {
  readonly target: Target;
  readonly route: RouteInfo;
  readonly params: Readonly<Record<string, string>>;
  readonly apiMinor: number;
}

/** The transport side of a request. */
export interface Incoming {
  readonly request: IncomingMessage;
  readonly caller: Caller;
  /** The HTTP response, or the socket of an upgrade request. */
  readonly output: Writable;
  readonly isUpgrade?: boolean;
  /** Takes the place of the request's own body. */
  readonly body?: Buffer;
}

/** One request, as middleware and handlers see it. They return an `ApiResponse` and never write to the client. */
export class Exchange<in Parameter extends string = never> {
  readonly request: IncomingMessage;
  /** Use this instead of `request.socket`, which Node.js and undici set to null when they have finished with a streamed body. */
  readonly socket: Socket;
  readonly caller: Caller;
  readonly route: RouteInfo;
  target: Target;
  params: Readonly<Record<string, string>>;
  /** The minor part of the client's API version, from 24 to 51. */
  readonly apiMinor: number;
  /** The user of an `https` caller or of a successful login. Outer middleware can read it after `next`. */
  identity: Identity | undefined;
  /** The user that a password login names, if that user exists. Any other name could be a misplaced password. */
  loginName: string | undefined;
  /** Set if access control has rejected the request. Outer middleware can read it after `next`. */
  denial: Denial | undefined;
  /** The body, once `readBody` has returned it. */
  bufferedBody: Buffer | undefined;
  /** The body as it was last decoded. The audit log takes its values from here. */
  decodedBody: unknown;
  /** Set by the code that resolves the object of the request, so that the audit log names that object. */
  subject: Subject | undefined;
  readonly #output: Writable;
  readonly isUpgrade: boolean;
  #query: URLSearchParams | undefined;
  #body: Promise<Buffer> | undefined;
  #abort: AbortController | undefined;
  #cancelReason: Error | undefined;
  #isHandled = false;

  constructor(incoming: Incoming, resolved: ResolvedRequest) {
    this.request = incoming.request;
    this.socket = incoming.request.socket;
    this.caller = incoming.caller;
    this.route = resolved.route;
    this.target = resolved.target;
    this.params = resolved.params;
    this.apiMinor = resolved.apiMinor;
    this.#output = incoming.output;
    this.isUpgrade = incoming.isUpgrade ?? false;
    this.#body = incoming.body && Promise.resolve(incoming.body);
  }

  /** Whether the client requested a switch to a raw stream on a route that supports it. */
  /** Whether the response can no longer be written, usually because the client has disconnected. */
  get isClosed(): boolean {
    return this.#output.destroyed;
  }

  get hasBody(): boolean {
    const { headers } = this.request;
    return headers['transfer-encoding'] !== undefined || Number(headers['content-length'] ?? 0) > 0;
  }

  /** The query for a handler of Ruche's own API. Its type allows only the parameters in the endpoint's contract. */
  get queryParams(): QueryParams<Parameter> {
    return this.query;
  }

  /** The whole query, for the Docker API and for middleware. */
  get query(): URLSearchParams {
    this.#query ??= new URLSearchParams(this.target.query);
    return this.#query;
  }

  /** Aborted when the client disconnects, the deadline passes or the API stops. It is created on first use. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#cancelReason !== undefined) this.#abort.abort(this.#cancelReason);
      else if (this.isClosed) this.cancel('the client disconnected');
      else this.once('close', () => this.#onClose());
    }
    return this.#abort.signal;
  }

  /** `finish` fires when the whole response has been sent. `close` fires when the exchange ends for any reason. */
  once(event: 'finish' | 'close', listener: () => void): void {
    this.#output.once(event, listener);
  }

  /** Records that the handler has no work left. Not aborting its signal saves about 10% of a short request. */
  handled(): void {
    this.#isHandled = true;
  }

  /** Aborts the handler's signal. */
  cancel(reason: string): void {
    this.#abortWith(new Error(reason));
  }

  param(name: string): string {
    return this.params[name] ?? '';
  }

  /** Changes a single-segment path parameter, and the target with it. `request.url` keeps what the client sent. */
  replaceParam(name: string, value: string): void {
    this.params = { ...this.params, [name]: value };
    const rawPath = this.route.path.replace(/\{(\w+)\}/g, (_match, key: string) => encodeURIComponent(this.param(key)));
    this.target = { ...this.target, rawPath, path: decodeURIComponent(rawPath) };
  }

  /** Changes the query, and the target with it. */
  replaceQuery(query: URLSearchParams): void {
    this.target = { ...this.target, query: query.toString() };
    this.#query = undefined;
  }

  /** Replaces a body that has been read with a JSON document, and adjusts the headers that describe it. */
  replaceBody(json: string): void {
    const body = Buffer.from(json);
    const { headers, headersDistinct } = this.request;
    const description = { 'content-type': 'application/json', 'content-length': String(body.length) };
    for (const [name, value] of Object.entries(description)) {
      headers[name] = value;
      headersDistinct[name] = [value];
    }
    delete headers['transfer-encoding'];
    delete headersDistinct['transfer-encoding'];
    this.#body = Promise.resolve(body);
  }

  header(name: string): string | undefined {
    const value = this.request.headers[name];
    return Array.isArray(value) ? value[0] : value;
  }

  /** Reads the whole body, or rejects if it exceeds `limitBytes`. It is cached, so middleware can read it first. */
  async readBody(limitBytes: number): Promise<Buffer> {
    if (Number(this.request.headers['content-length'] ?? 0) > limitBytes) {
      throw apiError('body-too-large', { limitBytes });
    }
    if (this.isUpgrade && this.header('transfer-encoding') !== undefined) throw apiError('upgrade-body-chunked');
    this.#body ??= readRequestBody(this.request, limitBytes);
    const body = await this.#body;
    if (body.length > limitBytes) throw apiError('body-too-large', { limitBytes });
    this.bufferedBody = body;
    return body;
  }

  /** Returns the body as a stream, without a size limit. A body that has already been read is replayed. */
  bodyStream(): Readable {
    // `Readable.from` awaits the promises that an array contains.
    return this.#body === undefined ? this.request : Readable.from([this.#body], { objectMode: false });
  }

  #onClose(): void {
    if (!this.#output.writableFinished) this.cancel('the client disconnected');
    else if (!this.#isHandled) this.#abortWith(completed);
  }

  #abortWith(reason: Error): void {
    this.#cancelReason ??= reason;
    this.#abort?.abort(this.#cancelReason);
  }
}

/** The origin of a tunnel: a manager that forwards a request, or the read-only socket of any node. */
export interface TunnelCaller {
  readonly kind: 'node' | 'viewer';
  readonly nodeId: NodeId;
}
