import { integer, invalidDocument, parseDocument, struct, text } from '../documents/json.ts';
import { imageError } from '../errors.ts';
import { basicAuthorization, type Credentials } from './credentials.ts';
import { type RegistryWords, wordsOf } from './response-errors.ts';
import type { Endpoint } from './settings.ts';
import { type HttpRequest, type HttpTransport, shownUrl, smallBody } from './transport.ts';

/** Tokens without a stated life live this long, says the token specification. */
const DEFAULT_TOKEN_SECONDS = 60;

/** Token servers keep apart what they gave to whom by this. */
const CLIENT_ID = 'ruche';

/** What is asked of the token server that a registry names. Source: Docker's token authentication specification. */
export interface TokenQuestion {
  readonly endpoint: Endpoint;
  readonly challenge: Challenge & { readonly scheme: 'bearer' };
  /** What the token is for, parted by spaces; without it the token says no more than who asks. */
  readonly scope?: string;
  readonly credentials: Credentials;
  /** Asks for an identity token too, which stands for the password from then on. */
  readonly wantsIdentity?: boolean;
  readonly signal: AbortSignal;
}

/** A token, or why there is none: 401 for credentials that are wrong or missing, 403 for those that may not. */
export type TokenAnswer =
  | {
      readonly kind: 'granted';
      readonly token: string;
      readonly seconds: number;
      /** Given by few token servers, and only to those who ask. */
      readonly identityToken: string | undefined;
    }
  | { readonly kind: 'refused'; readonly status: 401 | 403; readonly words: RegistryWords };

/** Asks for a token. Throws where there is no answer, or one that is neither a token nor a refusal. */
export async function fetchToken(transport: HttpTransport, question: TokenQuestion): Promise<TokenAnswer> {
  const { endpoint, challenge, signal } = question;
  const realm = new URL(challenge.realm);
  const isPlain = realm.protocol !== 'https:';
  if (isPlain && !(realm.protocol === 'http:' && endpoint.isInsecure)) {
    throw imageError('registry-answer-invalid', {
      url: endpoint.base,
      why: 'its token server is not reached by https',
    });
  }
  const request = requestOf(realm, question);
  const isInsecure = endpoint.isInsecure && realm.hostname === new URL(endpoint.base).hostname;
  const { status, body } = await transport
    .send({ ...request, isInsecure: isInsecure || isPlain, signal })
    .then(async (answer) => ({ status: answer.status, body: await smallBody(answer, request.url) }));
  if (status === 401 || status === 403) return { kind: 'refused', status, words: wordsOf(body) };
  if (status !== 200) {
    throw imageError('registry-failed', { url: shownUrl(request.url), status, why: body.slice(0, 200) });
  }
  return parseToken(body);
}

function requestOf(
  realm: URL,
  { challenge, scope, credentials, wantsIdentity = false }: TokenQuestion,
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
  if (wantsIdentity) {
    realm.searchParams.set('offline_token', 'true');
    realm.searchParams.set('client_id', CLIENT_ID);
  }
  if (username !== undefined) realm.searchParams.set('account', username);
  const authorization = basicAuthorization(credentials);
  return { method: 'GET', url: realm.href, headers: authorization === undefined ? {} : { authorization } };
}

const tokenSchema = struct({ token: text, access_token: text, expires_in: integer, refresh_token: text });

function parseToken(body: string): TokenAnswer {
  const where = "the token server's answer";
  const fields = parseDocument(tokenSchema, body, where);
  const token = fields.token || fields.access_token;
  if (!token) throw invalidDocument(where, 'it has no token');
  return {
    kind: 'granted',
    token,
    seconds: fields.expires_in || DEFAULT_TOKEN_SECONDS,
    identityToken: fields.refresh_token || undefined,
  };
}

/** What a registry asks for in WWW-Authenticate. */
export type Challenge =
  | { readonly scheme: 'basic' }
  | { readonly scheme: 'bearer'; readonly realm: string; readonly service?: string; readonly scope?: string };

/**
 * The challenge that can be met, bearer before basic. Source: RFC 9110, 11.6.1; Docker's token authentication specification.
 */
export function parseChallenge(header: string | undefined): Challenge | undefined {
  if (header === undefined) return undefined;
  const bearer = /(?:^|,\s*)bearer\s+(.*)$/i.exec(header)?.[1];
  if (bearer !== undefined) {
    const parameters = new Map<string, string>();
    for (const [, name = '', quoted, plain] of bearer.matchAll(
      /([a-z_]+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|([^\s,"]+))/gi,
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
