import { integer, invalidDocument, parseDocument, struct, text } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { basicAuthorization, type Credentials } from './credentials.ts';
import { parseErrorDetail, type RegistryErrorDetail } from './response-errors.ts';
import { DOCKER_HUB, type Endpoint } from './settings.ts';
import { type HttpRequest, type HttpTransport, readSmallBody, redactUrl } from './transport.ts';

/** Lifetime of a token without `expires_in`, as defined by the token specification. */
const DEFAULT_TOKEN_SECONDS = 60;

/** Identifies this client to token servers, which use it to track the tokens they issue. */
const CLIENT_ID = 'ruche';

/** A request to the token server named in a registry's challenge. See Docker's token authentication specification. */
export interface TokenRequest {
  readonly endpoint: Endpoint;
  readonly challenge: Challenge & { readonly scheme: 'bearer' };
  /** Space-separated scopes. A token without a scope only proves the client's identity. */
  readonly scope?: string;
  readonly credentials: Credentials;
  /** Whether to also request an identity token, which replaces the password in later requests. */
  readonly requestIdentityToken?: boolean;
  readonly signal: AbortSignal;
}

/** A token, or a denial with status 401 for wrong or missing credentials and 403 for insufficient permissions. */
export type TokenResponse =
  | {
      readonly kind: 'granted';
      readonly token: string;
      readonly expiresInSeconds: number;
      /** Only some token servers issue identity tokens, and only on request. */
      readonly identityToken: string | undefined;
    }
  | { readonly kind: 'denied'; readonly status: 401 | 403; readonly detail: RegistryErrorDetail };

/** Requests a token. Throws if the token server is unreachable, or if its response is neither a token nor a denial. */
export async function fetchToken(transport: HttpTransport, tokenRequest: TokenRequest): Promise<TokenResponse> {
  const { endpoint, challenge, signal } = tokenRequest;
  const realm = new URL(challenge.realm);
  const isPlain = realm.protocol !== 'https:';
  if (isPlain && !(realm.protocol === 'http:' && endpoint.isInsecure)) {
    throw imageError('registry-response-invalid', {
      url: endpoint.base,
      reason: 'its token server does not use HTTPS',
    });
  }
  const request = buildRequest(realm, tokenRequest);
  const isInsecure = endpoint.isInsecure && realm.hostname === new URL(endpoint.base).hostname;
  const response = await transport.send({
    ...request,
    registry: endpoint.base,
    isInsecure: isInsecure || isPlain,
    signal,
  });
  const { status } = response;
  const body = await readSmallBody(response, request.url);
  if (status === 200) return parseToken(body);
  // Docker Hub explains a denial on a separate token server, and users cannot influence which server that is.
  const detail = parseErrorDetail(response.isFromRegistry || endpoint.base === DOCKER_HUB ? body : '');
  if (status === 401 || status === 403) return { kind: 'denied', status, detail };
  const reason = detail.message || 'the token server issued no token';
  throw imageError('registry-failed', { url: redactUrl(request.url), status, reason });
}

function buildRequest(
  realm: URL,
  { challenge, scope, credentials, requestIdentityToken = false }: TokenRequest,
): Pick<HttpRequest, 'method' | 'url' | 'headers' | 'body'> {
  const { identityToken, username } = credentials;
  if (identityToken !== undefined) {
    const form = {
      grant_type: 'refresh_token',
      refresh_token: identityToken,
      client_id: CLIENT_ID,
      service: challenge.service ?? '',
      scope: scope ?? '',
    };
    const headers = { 'content-type': 'application/x-www-form-urlencoded' };
    return { method: 'POST', url: realm.href, headers, body: new URLSearchParams(form).toString() };
  }
  if (challenge.service !== undefined) realm.searchParams.set('service', challenge.service);
  for (const each of scope?.split(' ') ?? []) realm.searchParams.append('scope', each);
  if (requestIdentityToken) {
    realm.searchParams.set('offline_token', 'true');
    realm.searchParams.set('client_id', CLIENT_ID);
  }
  if (username !== undefined) realm.searchParams.set('account', username);
  const authorization = basicAuthorization(credentials);
  return { method: 'GET', url: realm.href, headers: authorization === undefined ? {} : { authorization } };
}

const tokenSchema = struct({ token: text, access_token: text, expires_in: integer, refresh_token: text });

function parseToken(body: string): TokenResponse {
  const where = "the token server's response";
  const fields = parseDocument(tokenSchema, body, where);
  const token = fields.token || fields.access_token;
  if (!token) throw invalidDocument(where, 'it has no token');
  return {
    kind: 'granted',
    token,
    expiresInSeconds: fields.expires_in || DEFAULT_TOKEN_SECONDS,
    identityToken: fields.refresh_token || undefined,
  };
}

/** An authentication challenge from a registry's WWW-Authenticate header. */
export type Challenge =
  | { readonly scheme: 'basic' }
  | { readonly scheme: 'bearer'; readonly realm: string; readonly service?: string; readonly scope?: string };

/** Parses a challenge, preferring bearer over basic. See RFC 9110, section 11.6.1, and Docker's token specification. */
export function parseChallenge(header: string | undefined): Challenge | undefined {
  if (header === undefined) return undefined;
  const bearer = /(?:^|,\s*)bearer\s+(.*)$/i.exec(header)?.[1];
  if (bearer !== undefined) {
    const parameters = new Map<string, string>();
    for (const [, name = '', quoted, plain] of bearer.matchAll(
      /(?<![a-z_])([a-z_]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))/gi,
    )) {
      parameters.set(name.toLowerCase(), quoted?.replace(/\\(.)/g, '$1') ?? plain ?? '');
    }
    const realm = parameters.get('realm');
    const service = parameters.get('service');
    const scope = parameters.get('scope');
    if (realm !== undefined && URL.canParse(realm)) {
      return { scheme: 'bearer', realm, ...(service ? { service } : {}), ...(scope ? { scope } : {}) };
    }
  }
  return /(?:^|,\s*)basic\b/i.test(header) ? { scheme: 'basic' } : undefined;
}
