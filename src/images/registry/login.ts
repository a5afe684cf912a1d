import { STATUS_CODES } from 'node:http';
import { messageOf, RucheError } from '../../base/index.ts';
import { readDocument } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { DEFAULT_DOMAIN } from '../reference.ts';
import { authConfigSchema, basicAuthorization, type Credentials, credentialsFromAuthConfig } from './credentials.ts';
import { type Endpoint, type RegistrySettings, resolveEndpoints } from './settings.ts';
import { fetchToken, parseChallenge, type TokenResponse } from './token.ts';
import { discard, type HttpResponse, type HttpTransport } from './transport.ts';

export interface LoginOptions {
  readonly settings: RegistrySettings;
  readonly transport: HttpTransport;
  readonly credentials: Credentials;
  readonly signal: AbortSignal;
}

/** The legacy host name of Docker Hub, which clients still send. */
const DOCKER_HUB_INDEX = 'index.docker.io';

/**
 * Verifies credentials with a registry. Returns the identity token that replaces the password, if the token server
 * issues one.
 *
 * Mirrors are not contacted, because the credentials are not meant for them. Where plain HTTP is allowed, it is tried
 * after HTTPS fails to connect. Errors use Docker's messages and statuses: 401 if the token server rejects the
 * credentials, otherwise 500.
 *
 * @param serverAddress A host with an optional port, or a URL of which only the host is used. Empty means Docker Hub.
 */
export async function login(serverAddress: string, options: LoginOptions): Promise<string | undefined> {
  const endpoints = resolveEndpoints(parseDomain(serverAddress), options.settings).filter(({ isMirror }) => !isMirror);
  let failure: unknown;
  for (const endpoint of endpoints) {
    try {
      return await loginAt(endpoint, options);
    } catch (error) {
      options.signal.throwIfAborted();
      failure = error;
      if (!(error instanceof RucheError && error.code === 'registry-unreachable')) break;
    }
  }
  if (failure instanceof RucheError && failure.code.startsWith('registry-login-')) throw failure;
  throw loginError(messageOf(failure), failure);
}

function parseDomain(serverAddress: string): string {
  const host = serverAddress.replace(/^https?:\/\//, '').split('/')[0] ?? '';
  if (host === '' && serverAddress !== '') throw imageError('registry-address-invalid', { address: serverAddress });
  if (host === '' || host === DOCKER_HUB_INDEX) return DEFAULT_DOMAIN;
  if (!/^[^\s?#@]+$/.test(host) || !URL.canParse(`https://${host}`))
    throw imageError('registry-address-invalid', { address: serverAddress });
  return host;
}

async function loginAt(endpoint: Endpoint, options: LoginOptions): Promise<string | undefined> {
  const url = `${endpoint.base}/v2/`;
  const ping = (authorization?: string): Promise<HttpResponse> =>
    options.transport.send({
      method: 'GET',
      url,
      registry: endpoint.base,
      headers: authorization === undefined ? {} : { authorization },
      isInsecure: endpoint.isInsecure,
      signal: options.signal,
    });
  const first = await ping();
  await discard(first);
  const isChallenged = first.status === 401 && first.isFromRegistry;
  const challenge = isChallenged ? parseChallenge(first.headers.get('www-authenticate')) : undefined;
  // A registry that sends no challenge allows anonymous access, so any credentials are accepted.
  if (challenge === undefined) return requireSuccess(first, url, options.credentials.identityToken);
  if (challenge.scheme === 'basic') {
    const authorization = basicAuthorization(options.credentials);
    if (authorization === undefined) throw loginError(`Get "${url}": no basic auth credentials`);
    const second = await ping(authorization);
    await discard(second);
    return requireSuccess(second, url, options.credentials.identityToken);
  }
  const { transport, credentials, signal } = options;
  const tokenResponse = await fetchToken(transport, {
    endpoint,
    challenge,
    credentials,
    requestIdentityToken: true,
    signal,
  });
  if (tokenResponse.kind === 'denied') throw tokenDeniedError(tokenResponse, url);
  const second = await ping(`Bearer ${tokenResponse.token}`);
  await discard(second);
  return requireSuccess(second, url, tokenResponse.identityToken ?? credentials.identityToken);
}

function requireSuccess({ status }: HttpResponse, url: string, identityToken: string | undefined): string | undefined {
  if (status === 200) return identityToken;
  throw loginError(`login attempt to ${url} failed with status: ${status} ${STATUS_CODES[status] ?? ''}`.trimEnd());
}

function tokenDeniedError({ status, detail }: TokenResponse & { readonly kind: 'denied' }, url: string): RucheError {
  if (status === 403) {
    return loginError(`Get "${url}": denied: ${detail.message || 'requested access to the resource is denied'}`);
  }
  const reason = detail.message || 'incorrect username or password';
  return imageError('registry-login-unauthorized', { url, reason });
}

function loginError(reason: string, cause?: unknown): RucheError {
  return imageError('registry-login-failed', { reason, cause });
}

/** The response body of `POST /auth`. */
export interface LoginResponse {
  readonly Status: string;
  /** Replaces the password in later requests. Empty if the registry does not issue one. */
  readonly IdentityToken: string;
}

/** Handles `POST /auth` by verifying the credentials in an Engine API `AuthConfig` with the registry that it names. */
export async function handleLogin(
  document: object,
  options: Omit<LoginOptions, 'credentials'>,
): Promise<LoginResponse> {
  const fields = readDocument(authConfigSchema, document, 'the request body');
  const credentials = credentialsFromAuthConfig(fields);
  const identityToken = await login(fields.serveraddress ?? '', { ...options, credentials });
  return { Status: 'Login Succeeded', IdentityToken: identityToken ?? '' };
}
