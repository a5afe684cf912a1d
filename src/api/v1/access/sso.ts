/**
 * Single sign-on with the authorization code flow of OpenID Connect. The client keeps the state and the PKCE verifier,
 * so a login costs no memory before it succeeds, and any manager can complete it.
 */
import { hash } from 'node:crypto';
import type { Configuration } from 'openid-client';
import { messageOf } from '../../../base/index.ts';
import { type LoginRequest, USER_NAME } from '../../../contract/index.ts';
import { COMMAND, newId, type SsoProvider, type User } from '../../../model/index.ts';
import { fetchThroughProxy } from '../../../os/index.ts';
import type { View } from '../../../store/index.ts';
import { endpointOf, grantsOf } from '../../access/identity.ts';
import { unsavedMeta } from '../../access/requests.ts';
import { accessError, invalid } from '../../http/errors.ts';
import type { QueryParams } from '../../http/query.ts';
import { commit, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import { parseIssuer } from './issuers.ts';
import { saveUser } from './users.ts';

const TIMEOUT_SECONDS = 8;

type SsoResult = NonNullable<LoginRequest['Sso']>;

const failed = (reason: string) => accessError('sso-failed', { reason });
const configurations = new WeakMap<SsoProvider, Configuration>();

/** Reads a provider's configuration, once for each version of the settings. Throws if the provider is unusable. */
export async function discover(provider: SsoProvider): Promise<Configuration> {
  const cached = configurations.get(provider);
  if (cached !== undefined) return cached;
  const { Issuer, ClientID, ClientSecret } = provider;
  const url = parseIssuer(Issuer);
  const isLocal = url.protocol === 'http:';
  const oidc = await import('openid-client');
  const options = {
    timeout: TIMEOUT_SECONDS,
    execute: isLocal ? [oidc.allowInsecureRequests] : [],
    // The library types a body more broadly than Node.js does.
    [oidc.customFetch]: (target: string, request: object) => fetchThroughProxy(target, request as RequestInit),
  };
  try {
    const configuration = await oidc.discovery(url, ClientID, ClientSecret, undefined, options);
    configurations.set(provider, configuration);
    return configuration;
  } catch (cause) {
    throw accessError('sso-provider-unavailable', { issuer: Issuer, reason: describeFailure(cause), cause });
  }
}

type LoginParameter = 'redirect_uri' | 'state' | 'code_challenge';

/** Returns the address at which a browser logs in. */
export async function authorizationUrl(view: View, query: QueryParams<LoginParameter>): Promise<string> {
  const provider = requireProvider(view);
  const required = (name: LoginParameter) => {
    const value = query.get(name);
    if (!value) throw invalid(`the parameter ${name} is missing`);
    return value;
  };
  const { buildAuthorizationUrl } = await import('openid-client');
  return buildAuthorizationUrl(await discover(provider), {
    redirect_uri: required('redirect_uri'),
    state: required('state'),
    code_challenge: required('code_challenge'),
    code_challenge_method: 'S256',
    // The nonce ties the ID token to the verifier, even if the provider ignores PKCE.
    nonce: required('code_challenge'),
    scope: ['openid', ...provider.Scopes].join(' '),
  }).href;
}

/** Redeems an authorization code, and creates or updates its user. Throws `sso-failed` unless that user has a role. */
export async function completeSso({ swarm, random }: ApiPorts, result: SsoResult, signal: AbortSignal): Promise<User> {
  const manager = requireManager(swarm);
  const provider = requireProvider(manager.view());
  const { Issuer, UsernameClaim, GroupsClaim } = provider;
  const claims = await fetchClaims(provider, result);
  const Subject = String(claims.sub);
  const memberships: unknown[] = [claims[GroupsClaim]].flat();
  const noRole = () =>
    failed(`no group in your "${GroupsClaim}" claim has a role in this cluster; ask an administrator`);
  // Only the subject identifies an account. Many providers let people choose their other claims.
  const find = (view: View) =>
    [...view.find('user', 'subject', Subject)].find(({ Internal }) => Internal.Sso?.Issuer === Issuer);

  await commit(swarm, signal, 'the user', (view) => {
    const Groups = (endpointOf(view)?.Spec.GroupGrants ?? [])
      .map(({ Group }) => Group)
      .filter((group) => memberships.includes(group));
    const Sso = { Issuer, Subject, Groups };
    const stored = find(view);
    if (stored !== undefined) return saveUser({ ...stored, Internal: { ...stored.Internal, Sso } });
    if (Groups.length === 0) throw noRole();
    const Name = claims[UsernameClaim];
    if (typeof Name !== 'string' || !USER_NAME.test(Name))
      throw failed(`the claim "${UsernameClaim}" is missing or is not a valid user name`);
    if (view.byName('user', Name).length > 0)
      throw failed(`another user is named ${Name}; an administrator must remove that user first`);
    return saveUser({
      ID: newId(random),
      ...unsavedMeta,
      Spec: { Name, Grants: [], Disabled: false },
      Internal: { Revision: 0, Sso },
    });
  });
  const user = find(manager.view());
  if (user === undefined || user.Spec.Disabled) throw failed('your user is disabled');
  if (grantsOf(manager.view(), user).length === 0) throw noRole();
  return user;
}

async function fetchClaims(
  provider: SsoProvider,
  { CallbackURL, State, CodeVerifier }: SsoResult,
): Promise<Readonly<Record<string, unknown>>> {
  const oidc = await import('openid-client');
  const configuration = await discover(provider);
  try {
    const tokens = await oidc.authorizationCodeGrant(configuration, new URL(CallbackURL), {
      pkceCodeVerifier: CodeVerifier,
      expectedState: State,
      expectedNonce: hash('sha256', CodeVerifier, 'base64url'),
    });
    const claims = tokens.claims();
    if (claims === undefined) throw new Error('the provider returned no ID token');
    const isComplete = provider.UsernameClaim in claims && provider.GroupsClaim in claims;
    if (isComplete || configuration.serverMetadata().userinfo_endpoint === undefined) return claims;
    return { ...(await oidc.fetchUserInfo(configuration, tokens.access_token, claims.sub)), ...claims };
  } catch (error) {
    throw failed(describeFailure(error));
  }
}

function requireProvider(view: View): SsoProvider {
  const provider = endpointOf(view)?.Internal.Sso;
  if (provider === undefined)
    throw invalid(`single sign-on is disabled; an administrator can run: ${COMMAND.ssoEnable}`);
  return provider;
}

/** The library's own messages are generic. The details are in the OAuth error code or in the cause. */
function describeFailure(error: unknown): string {
  if (error instanceof Error && 'error' in error) return `the provider reported ${String(error.error).slice(0, 64)}`;
  return messageOf(error instanceof Error && error.cause instanceof Error ? error.cause : error);
}
