import { STATUS_CODES } from 'node:http';
import { messageOf, RucheError } from '../../../../base/index.ts';
import { readDocument } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { DEFAULT_DOMAIN } from '../reference.ts';
import { authConfigSchema, basicAuthorization, type Credentials, credentialsIn } from './credentials.ts';
import { type Endpoint, endpointsOf, type RegistrySettings } from './settings.ts';
import { fetchToken, parseChallenge, type TokenAnswer } from './token.ts';
import { discard, type HttpAnswer, type HttpTransport } from './transport.ts';

export interface LoginParts {
  readonly settings: RegistrySettings;
  readonly transport: HttpTransport;
  readonly credentials: Credentials;
  readonly signal: AbortSignal;
}

/** The name under which clients know Docker Hub since its first version. */
const DOCKER_HUB_INDEX = 'index.docker.io';

/**
 * Checks credentials at a registry: resolves when it takes them, with the identity token that stands for them from then on, where its
 * token server gives any. `serverAddress` is a host, with a port or a scheme, also a whole address of which the host counts; empty
 * for Docker Hub. Mirrors are not asked: the credentials are not for them. Plain HTTP is tried where it is allowed and HTTPS
 * failed to connect. Errors have Docker's texts and statuses: 401 where a token server refuses, else 500.
 */
export async function login(serverAddress: string, parts: LoginParts): Promise<string | undefined> {
  const endpoints = endpointsOf(domainIn(serverAddress), parts.settings).filter(({ isMirror }) => !isMirror);
  let failure: unknown;
  for (const endpoint of endpoints) {
    try {
      return await loginAt(endpoint, parts);
    } catch (error) {
      parts.signal.throwIfAborted();
      failure = error;
      if (!(error instanceof RucheError && error.code === 'registry-unreachable')) break;
    }
  }
  if (failure instanceof RucheError && failure.code.startsWith('registry-login-')) throw failure;
  throw failed(messageOf(failure), failure);
}

function domainIn(serverAddress: string): string {
  const host = serverAddress.replace(/^https?:\/\//, '').split('/')[0] ?? '';
  if (host === '' && serverAddress !== '') throw imageError('registry-address-invalid', { address: serverAddress });
  if (host === '' || host === DOCKER_HUB_INDEX) return DEFAULT_DOMAIN;
  if (!/^[^\s?#@]+$/.test(host) || !URL.canParse(`https://${host}`))
    throw imageError('registry-address-invalid', { address: serverAddress });
  return host;
}

async function loginAt(endpoint: Endpoint, parts: LoginParts): Promise<string | undefined> {
  const url = `${endpoint.base}/v2/`;
  const ask = (authorization?: string): Promise<HttpAnswer> =>
    parts.transport.send({
      method: 'GET',
      url,
      headers: authorization === undefined ? {} : { authorization },
      isInsecure: endpoint.isInsecure,
      signal: parts.signal,
    });
  const first = await ask();
  await discard(first);
  const challenge = first.status === 401 ? parseChallenge(first.headers.get('www-authenticate')) : undefined;
  // Not asked for any, a registry takes all credentials: those that it serves without are for no one in particular.
  if (challenge === undefined) return requireSuccess(first, url, parts.credentials.identityToken);
  if (challenge.scheme === 'basic') {
    const authorization = basicAuthorization(parts.credentials);
    if (authorization === undefined) throw failed(`Get "${url}": no basic auth credentials`);
    const second = await ask(authorization);
    await discard(second);
    return requireSuccess(second, url, parts.credentials.identityToken);
  }
  const { transport, credentials, signal } = parts;
  const answer = await fetchToken(transport, { endpoint, challenge, credentials, wantsIdentity: true, signal });
  if (answer.kind === 'refused') throw refusedByTokenServer(answer, url);
  const second = await ask(`Bearer ${answer.token}`);
  await discard(second);
  return requireSuccess(second, url, answer.identityToken ?? credentials.identityToken);
}

function requireSuccess({ status }: HttpAnswer, url: string, identityToken: string | undefined): string | undefined {
  if (status === 200) return identityToken;
  throw failed(`login attempt to ${url} failed with status: ${status} ${STATUS_CODES[status] ?? ''}`.trimEnd());
}

function refusedByTokenServer({ status, words }: TokenAnswer & { readonly kind: 'refused' }, url: string): RucheError {
  if (status === 403) {
    return failed(`Get "${url}": denied: ${words.message || 'requested access to the resource is denied'}`);
  }
  const why = words.message || 'incorrect username or password';
  return imageError('registry-login-unauthorized', { url, why });
}

function failed(why: string, cause?: unknown): RucheError {
  return imageError('registry-login-failed', { why, cause });
}

/** The answer of `POST /auth`. */
export interface LoginAnswer {
  readonly Status: string;
  /** Stands for the password from then on; empty where the registry gives none. */
  readonly IdentityToken: string;
}

/** Checks the credentials in a document of the Engine API's type AuthConfig at the registry that it names. */
export async function answerLogin(document: object, parts: Omit<LoginParts, 'credentials'>): Promise<LoginAnswer> {
  const fields = readDocument(authConfigSchema, document, 'the body');
  const credentials = credentialsIn(fields);
  const identityToken = await login(fields.serveraddress ?? '', { ...parts, credentials });
  return { Status: 'Login Succeeded', IdentityToken: identityToken ?? '' };
}
