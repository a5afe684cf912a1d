import { randomBytes } from 'node:crypto';
import { controlError } from '../../control/index.ts';
import { type Credential, newId, timestamp, type User } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import { type ApiResponse, json, list } from '../http/response.ts';
import { route } from '../http/route.ts';
import type { ApiPorts } from '../ports.ts';
import { commit, consistentView, requireManager } from '../swarm/manager-access.ts';
import type { Operation } from '../v1/openapi.ts';
import { accessError, denied, invalid } from './errors.ts';
import { hidden } from './filters.ts';
import { digestOf, isLive, wallTime } from './identity.ts';
import { readRequest, unsavedMeta } from './requests.ts';
import { type CredentialInfo, credentialSchema, credentialsSchema, emptySchema, tokenCreateSchema } from './schemas.ts';
import { findUser, revocation, saveUser } from './users.ts';

/** A user can have this many tokens, as many logins, and as many logins with tokens. One transaction removes them all. */
export const MAX_CREDENTIALS = 60;

/** Returns 256 random bits. The prefix lets secret scanners recognize them. */
export const newSecret = (): string => `ruche_${randomBytes(32).toString('base64url')}`;

/** Administrators manage all credentials, and other users their own. */
export function credentialOperations(ports: ApiPorts): readonly Operation[] {
  return [
    {
      id: 'listCredentials',
      summary: 'List the valid tokens, sessions and client certificates',
      response: credentialsSchema,
      route: route('GET /ruche/v1/credentials', 'credential', 'list', async (exchange) => {
        const view = await consistentView(ports.swarm, exchange.signal);
        const owner = restrictedTo(exchange);
        return list(owner ? view.find('credential', 'user', owner.ID) : view.list('credential'), (credential) =>
          isLive(view, credential, wallTime(ports)) ? describeCredential(view, credential) : undefined,
        );
      }),
    },
    {
      id: 'createToken',
      summary: 'Create an API token',
      request: tokenCreateSchema,
      response: credentialSchema,
      route: route('POST /ruche/v1/credentials', 'credential', 'create', (exchange) => createToken(ports, exchange)),
    },
    {
      id: 'revokeCredential',
      summary: 'Revoke a token, a session or a client certificate',
      response: emptySchema,
      route: route('DELETE /ruche/v1/credentials/{id}', 'credential', 'delete', async (exchange) => {
        await revokeCredential(ports, exchange, exchange.param('id'));
        return json({});
      }),
    },
  ];
}

/** Returns the user whose credentials the caller may manage, or `undefined` if the caller may manage all. */
function restrictedTo({ identity }: Exchange): User | undefined {
  return identity?.permissions.isAdmin ? undefined : identity?.user;
}

export function describeCredential(view: View, { ID, CreatedAt, Spec }: Credential): CredentialInfo {
  const User = view.get('user', Spec.UserID)?.Spec.Name ?? Spec.UserID;
  return { ID, User, Type: Spec.Type, Name: Spec.Name, CreatedAt, ExpiresAt: timestamp(Spec.ExpiresAt) };
}

export async function revokeCredential({ swarm }: ApiPorts, exchange: Exchange, id: string): Promise<void> {
  const owner = restrictedTo(exchange);
  await commit(swarm, exchange.signal, 'the credential', (view) => {
    const credential = view.get('credential', id);
    if (credential === undefined) throw controlError('object-not-found', { object: 'credential', id });
    exchange.subject = { id, name: id };
    if (owner !== undefined && owner.ID !== credential.Spec.UserID) throw hidden(exchange);
    return { preconditions: [], changes: [revocation(credential)] };
  });
}

const categoryOf = ({ Type, TokenID }: Credential['Spec']) =>
  Type === 'token' ? 'token' : TokenID ? 'token login' : 'login';

/**
 * Stores a credential, and removes the user's expired ones. At the limit, a login replaces the oldest one.
 *
 * @throws `login-failed` if the password has changed since `user` was read.
 */
export async function issueCredential(
  ports: ApiPorts,
  user: User,
  { Digest, ...fields }: Omit<Credential['Spec'], 'UserID'> & { readonly Digest: string },
  signal: AbortSignal,
): Promise<Credential> {
  const Spec = { ...fields, UserID: user.ID };
  const object = { ID: newId(ports.random), ...unsavedMeta, Spec, Internal: { Revision: 0, Digest } };
  await commit(ports.swarm, signal, 'the user', (view) => {
    const current = findUser(view, user.ID);
    if (current.Internal.PasswordHash !== user.Internal.PasswordHash) throw accessError('login-failed');
    const { live = [], expired = [] } = Object.groupBy(view.find('credential', 'user', user.ID), (credential) =>
      isLive(view, credential, wallTime(ports)) ? 'live' : 'expired',
    );
    const surplus = live
      .filter((other) => categoryOf(other.Spec) === categoryOf(Spec))
      .sort((a, b) => b.Version.Index - a.Version.Index)
      .slice(MAX_CREDENTIALS - 1);
    if (surplus.length > 0 && Spec.Type === 'token')
      throw invalid(`a user can have at most ${MAX_CREDENTIALS} tokens; revoke one with: ruche token rm`);
    // Writing the user makes a concurrent password change or removal start over, so that it sees this credential.
    return saveUser(current, [
      ...[...expired, ...surplus].map(revocation),
      { kind: 'put', table: 'credential', object },
    ]);
  });
  return requireManager(ports.swarm).view().get('credential', object.ID) ?? object;
}

async function createToken(ports: ApiPorts, exchange: Exchange): Promise<ApiResponse> {
  const { identity, signal } = exchange;
  const { Name, TTLSeconds, User: name = identity?.user.Spec.Name } = await readRequest(exchange, tokenCreateSchema);
  if (name === undefined) throw invalid('this connection has no user; name the owner of the token with --user');
  const view = await consistentView(ports.swarm, signal);
  const owner = restrictedTo(exchange);
  if (owner !== undefined && owner.Spec.Name.toLowerCase() !== name.toLowerCase())
    throw denied('a token for another user requires the admin role');
  // A leaked token must not be able to outlive its expiry or revocation.
  if (owner !== undefined && identity !== undefined && categoryOf(identity.credential.Spec) !== 'login')
    throw denied('a token cannot create tokens; log in with a password');
  const user = owner ?? findUser(view, name);
  if (user.Internal.Sso !== undefined)
    throw invalid(
      "a single sign-on user cannot have tokens, because they would outlive the user's account; create a user for the token",
    );
  const Token = newSecret();
  const ExpiresAt = wallTime(ports) + TTLSeconds * 1_000;
  const credential = await issueCredential(
    ports,
    user,
    { Type: 'token', Name, ExpiresAt, Digest: digestOf(Token) },
    signal,
  );
  return json({ ...describeCredential(view, credential), Token });
}
