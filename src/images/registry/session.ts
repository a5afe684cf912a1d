import type { Clock, Instant } from '../../base/index.ts';
import type { Reference } from '../reference.ts';
import { basicAuthorization, type Credentials, isAnonymous } from './credentials.ts';
import { errorFromTokenDenial } from './response-errors.ts';
import type { Endpoint } from './settings.ts';
import { type Challenge, fetchToken, parseChallenge } from './token.ts';
import { discard, type HttpRequest, type HttpResponse, type HttpTransport } from './transport.ts';

/** A token is renewed this long before it expires, so that it does not expire while a request is in flight. */
const TOKEN_MARGIN_MS = 10_000;

export type RegistryRequest = Pick<HttpRequest, 'method' | 'body' | 'signal'> & {
  /** The path relative to the endpoint, such as `/v2/library/busybox/manifests/latest`, or the URL of an upload. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
};

/** Sends requests for one repository to one endpoint and handles its authentication challenges. */
export class RegistrySession {
  readonly endpoint: Endpoint;
  readonly #transport: HttpTransport;
  readonly #credentials: Credentials;
  readonly #reference: Reference;
  readonly #clock: Clock;
  readonly #actions: string;
  /** The challenge and scopes with which the last token was obtained. */
  #challenge: Challenge | undefined;
  #authorization: { readonly value: string; readonly expiresAt: Instant } | undefined;

  constructor(
    endpoint: Endpoint,
    reference: Reference,
    deps: {
      readonly transport: HttpTransport;
      readonly credentials: Credentials;
      readonly clock: Clock;
      readonly actions?: 'pull,push';
    },
  ) {
    this.endpoint = endpoint;
    this.#reference = reference;
    this.#transport = deps.transport;
    this.#credentials = deps.credentials;
    this.#clock = deps.clock;
    this.#actions = deps.actions ?? 'pull';
    const { registryToken } = deps.credentials;
    if (registryToken !== undefined)
      this.#authorization = { value: `Bearer ${registryToken}`, expiresAt: Number.POSITIVE_INFINITY };
  }

  /** Sends a request and returns the response, whatever its status. After a 401, authenticates and retries once. */
  async send(request: RegistryRequest): Promise<HttpResponse> {
    let current = this.#cachedAuthorization();
    // An expired token is renewed before an upload, so that the body is not sent only to be refused.
    if (current === undefined && request.body !== undefined && this.#challenge !== undefined)
      current = await this.#authorize(this.#challenge, request);
    const response = await this.#sendWithAuthorization(request, current);
    // The challenge of another server could name its own token server, which would receive the credentials.
    if (response.status !== 401 || !response.isFromRegistry || this.#isForeign(request)) return response;
    const challenge = parseChallenge(response.headers.get('www-authenticate'));
    if (challenge === undefined) return response;
    const authorization = await this.#authorize(challenge, request);
    if (authorization === undefined) return response;
    await discard(response);
    return await this.#sendWithAuthorization(request, authorization);
  }

  /** A registry can direct an upload to another server, which must not receive the credentials. */
  #isForeign({ path }: RegistryRequest): boolean {
    return URL.canParse(path) && new URL(path).origin !== new URL(this.endpoint.base).origin;
  }

  #cachedAuthorization(): string | undefined {
    const cached = this.#authorization;
    return cached !== undefined && cached.expiresAt > this.#clock.now() ? cached.value : undefined;
  }

  async #sendWithAuthorization(request: RegistryRequest, authorization: string | undefined): Promise<HttpResponse> {
    const isForeign = this.#isForeign(request);
    const { base, isInsecure } = this.endpoint;
    const url = URL.canParse(request.path) ? request.path : base + request.path;
    return await this.#transport.send({
      method: request.method,
      url,
      registry: base,
      ...(request.body !== undefined && { body: request.body }),
      headers: { ...request.headers, ...(authorization === undefined || isForeign ? {} : { authorization }) },
      // The insecure setting applies only to the registry's own host.
      isInsecure: isInsecure && new URL(url).hostname === new URL(base).hostname,
      signal: request.signal,
    });
  }

  /** Returns the space-separated scopes of a new token, given those that the registry's challenge named. */
  #scopeFor({ path }: RegistryRequest, challenged: string | undefined): string {
    const own = `repository:${this.#reference.path}:${this.#actions}`;
    // The version check concerns no repository, but GHCR names a placeholder in its challenge.
    if (challenged === undefined || path === '/v2/') return own;
    if (this.#actions === 'pull') return challenged;
    // Parallel uploads share the token, so it must always allow pushing.
    return [...new Set([own, ...challenged.split(' ')])].join(' ');
  }

  async #authorize(challenge: Challenge, request: RegistryRequest): Promise<string | undefined> {
    const credentials = this.#credentials;
    if (challenge.scheme === 'basic') {
      const value = basicAuthorization(credentials);
      if (value !== undefined) this.#authorization = { value, expiresAt: Number.POSITIVE_INFINITY };
      return value;
    }
    const scope = this.#scopeFor(request, challenge.scope);
    const response = await fetchToken(this.#transport, {
      endpoint: this.endpoint,
      challenge,
      scope,
      credentials,
      signal: request.signal,
    });
    if (response.kind === 'denied') {
      throw errorFromTokenDenial(response, { reference: this.#reference, isAnonymous: isAnonymous(credentials) });
    }
    this.#challenge = { ...challenge, scope };
    const value = `Bearer ${response.token}`;
    this.#authorization = { value, expiresAt: this.#clock.now() + response.expiresInSeconds * 1000 - TOKEN_MARGIN_MS };
    return value;
  }
}
