import type { Clock, Instant } from '../../../../base/index.ts';
import type { Reference } from '../reference.ts';
import { basicAuthorization, type Credentials, isAnonymous } from './credentials.ts';
import { errorOfTokenRefusal } from './response-errors.ts';
import type { Endpoint } from './settings.ts';
import { type Challenge, fetchToken, parseChallenge } from './token.ts';
import { discard, type HttpAnswer, type HttpRequest, type HttpTransport } from './transport.ts';

/** A token is renewed this long before its end, so that none ends on its way. */
const TOKEN_MARGIN_MS = 10_000;

export type RegistryRequest = Pick<HttpRequest, 'method' | 'signal'> & {
  /** Below the endpoint: `/v2/library/busybox/manifests/latest`. */
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
};

/** Requests to one repository at one endpoint, with the authorization that it asks for. */
export class RegistrySession {
  readonly endpoint: Endpoint;
  readonly #transport: HttpTransport;
  readonly #credentials: Credentials;
  readonly #reference: Reference;
  readonly #clock: Clock;
  #authorization: { readonly value: string; readonly until: Instant } | undefined;

  constructor(
    endpoint: Endpoint,
    reference: Reference,
    parts: { readonly transport: HttpTransport; readonly credentials: Credentials; readonly clock: Clock },
  ) {
    this.endpoint = endpoint;
    this.#reference = reference;
    this.#transport = parts.transport;
    this.#credentials = parts.credentials;
    this.#clock = parts.clock;
    const { registryToken } = parts.credentials;
    if (registryToken !== undefined)
      this.#authorization = { value: `Bearer ${registryToken}`, until: Number.POSITIVE_INFINITY };
  }

  /** The answer, whatever its status; a 401 is answered once with credentials. */
  async send(request: RegistryRequest): Promise<HttpAnswer> {
    const answer = await this.#sendAs(request, this.#current());
    if (answer.status !== 401) return answer;
    const challenge = parseChallenge(answer.headers.get('www-authenticate'));
    if (challenge === undefined) return answer;
    const authorization = await this.#authorize(challenge, request.signal);
    if (authorization === undefined) return answer;
    await discard(answer);
    return await this.#sendAs(request, authorization);
  }

  #current(): string | undefined {
    const known = this.#authorization;
    return known !== undefined && known.until > this.#clock.now() ? known.value : undefined;
  }

  async #sendAs(request: RegistryRequest, authorization: string | undefined): Promise<HttpAnswer> {
    return await this.#transport.send({
      method: request.method,
      url: this.endpoint.base + request.path,
      headers: { ...request.headers, ...(authorization === undefined ? {} : { authorization }) },
      isInsecure: this.endpoint.isInsecure,
      signal: request.signal,
    });
  }

  async #authorize(challenge: Challenge, signal: AbortSignal): Promise<string | undefined> {
    const credentials = this.#credentials;
    if (challenge.scheme === 'basic') {
      const value = basicAuthorization(credentials);
      if (value !== undefined) this.#authorization = { value, until: Number.POSITIVE_INFINITY };
      return value;
    }
    const scope = challenge.scope ?? `repository:${this.#reference.path}:pull`;
    const answer = await fetchToken(this.#transport, {
      endpoint: this.endpoint,
      challenge,
      scope,
      credentials,
      signal,
    });
    if (answer.kind === 'refused') {
      throw errorOfTokenRefusal(answer, { reference: this.#reference, isAnonymous: isAnonymous(credentials) });
    }
    const value = `Bearer ${answer.token}`;
    this.#authorization = { value, until: this.#clock.now() + answer.seconds * 1000 - TOKEN_MARGIN_MS };
    return value;
  }
}
