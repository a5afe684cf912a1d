import { randomBytes } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import type { CredentialInfo, RequestOf } from '../../../contract/index.ts';
import { controlError } from '../../../control/index.ts';
import {
  COMMAND,
  type Credential,
  type Grant,
  isConfined,
  narrowGrants,
  newId,
  type TokenScope,
  timestamp,
  type User,
} from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { hidden } from '../../access/filters.ts';
import { digestOf, grantsOf, isLive, wallTime } from '../../access/identity.ts';
import { checkPrivileges, unsavedMeta } from '../../access/requests.ts';
import { accessError, denied, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json, list } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { findUser, revocation, saveUser } from './users.ts';

/** A user can have this many tokens, as many logins, and as many logins with tokens. One transaction removes them all. */
export const MAX_CREDENTIALS = 60;

/** Returns 256 random bits. The prefix lets secret scanners recognize them. */
export const newSecret = (): string => `ruche_${randomBytes(32).toString('base64url')}`;

/** Administrators manage all credentials, and other users their own. A narrowed token manages only itself and its logins. */
export function credentialHandlers(ports: ApiPorts) {
  return {
    'GET /credentials': async (exchange) => {
      const view = await consistentView(ports.swarm, exchange.signal);
      const owner = restrictedTo(exchange);
      return list(owner ? view.find('credential', 'user', owner.ID) : view.list('credential'), (credential) =>
        isLive(view, credential, wallTime(ports)) && manages(exchange, credential)
          ? describeCredential(view, credential)
          : undefined,
      );
    },
    'POST /credentials': (exchange, body) => createToken(ports, exchange, body),
    'DELETE /credentials/{id}': async (exchange) => {
      await revokeCredential(ports, exchange, exchange.param('id'));
      return json({});
    },
  } satisfies Handlers;
}

/** Returns the user whose credentials the caller may manage, or `undefined` if the caller may manage all. */
function restrictedTo({ identity }: Exchange): User | undefined {
  return identity?.permissions.isAdmin ? undefined : identity?.user;
}

function manages({ identity }: Exchange, { ID, Spec }: Credential): boolean {
  if (identity === undefined || identity.permissions.isAdmin) return true;
  const { user, credential: own } = identity;
  return own.Spec.Scope === undefined ? Spec.UserID === user.ID : own.ID === ID || own.ID === Spec.TokenID;
}

export function describeCredential(view: View, { ID, CreatedAt, Spec }: Credential): CredentialInfo {
  const User = view.get('user', Spec.UserID)?.Spec.Name ?? Spec.UserID;
  const { Type, Name, Scope } = Spec;
  return { ID, User, Type, Name, CreatedAt, ExpiresAt: timestamp(Spec.ExpiresAt), ...(Scope && { Scope }) };
}

export async function revokeCredential({ swarm }: ApiPorts, exchange: Exchange, id: string): Promise<void> {
  await commit(swarm, exchange.signal, 'the credential', (view) => {
    const credential = view.get('credential', id);
    if (credential === undefined) throw controlError('object-not-found', { object: 'credential', id });
    exchange.subject = { id, name: id };
    if (!manages(exchange, credential)) throw hidden(exchange);
    return { preconditions: [], changes: [revocation(credential)] };
  });
}

const categoryOf = ({ Type, TokenID }: Credential['Spec']) =>
  Type === 'token' ? 'token' : TokenID ? 'token login' : 'login';

/**
 * Stores a credential, and removes the user's expired ones. At the limit, a login or the token of a CI job replaces an old one.
 * If the user has a live credential with the same digest, it is renewed, so that its open requests continue.
 *
 * @throws `login-failed` or `job-login-failed` if the password or the trust rule has changed since `user` was read.
 */
export async function issueCredential(
  ports: ApiPorts,
  user: User,
  { Digest, ...fields }: Omit<Credential['Spec'], 'UserID'> & { readonly Digest: string },
  signal: AbortSignal,
): Promise<Credential> {
  const Spec = { ...fields, UserID: user.ID };
  const created: Credential = { ID: newId(ports.random), ...unsavedMeta, Spec, Internal: { Revision: 0, Digest } };
  let object = created;
  await commit(ports.swarm, signal, 'the user', (view) => {
    const current = findUser(view, user.ID);
    if (current.Internal.PasswordHash !== user.Internal.PasswordHash) throw accessError('login-failed');
    if (!isDeepStrictEqual(current.Spec.Trust, user.Spec.Trust))
      throw accessError('job-login-failed', { reason: 'the rule has just changed; try again' });
    const [sameSecret] = view.find('credential', 'digest', Digest);
    if (sameSecret !== undefined && (sameSecret.Spec.UserID !== user.ID || sameSecret.Spec.Type !== Spec.Type))
      throw invalid('the token is already in use; choose another one');
    const { live = [], expired = [] } = Object.groupBy(view.find('credential', 'user', user.ID), (credential) =>
      isLive(view, credential, wallTime(ports)) ? 'live' : 'expired',
    );
    const renewed = live.find((other) => other === sameSecret);
    object = renewed === undefined ? created : { ...renewed, Spec };
    const similar = live.filter((other) => other !== renewed && categoryOf(other.Spec) === categoryOf(Spec));
    const surplus = similar.length < MAX_CREDENTIALS ? [] : oldestOfBusiestToken(similar);
    if (surplus.length > 0 && Spec.Type === 'token' && user.Spec.Trust === undefined)
      throw invalid(`a user can have at most ${MAX_CREDENTIALS} tokens; revoke one with: ${COMMAND.tokenRm}`);
    // Writing the user makes a concurrent password change or removal start over, so that it sees this credential.
    return saveUser(current, [
      ...[...expired, ...surplus].map(revocation),
      { kind: 'put', table: 'credential', object, ...(renewed && { newVersion: true }) },
    ]);
  });
  return requireManager(ports.swarm).view().get('credential', object.ID) ?? object;
}

/** Selects the login to end at the limit. A token that logs in often thereby ends its own logins, and not another token's. */
function oldestOfBusiestToken(logins: readonly Credential[]): Credential[] {
  const oldestFirst = logins.toSorted((a, b) => a.Version.Index - b.Version.Index);
  const byToken = Map.groupBy(oldestFirst, ({ Spec }) => Spec.TokenID);
  const [busiest = []] = [...byToken.values()].sort((a, b) => b.length - a.length);
  return busiest.slice(0, 1);
}

/** Throws if a part of a scope would have no effect, or if the token could do nothing. */
function checkScope(scope: TokenScope, userName: string, grants: readonly Grant[]): void {
  const { Stack, ReadOnly, Allow = [] } = scope;
  checkPrivileges(Allow);
  if (Stack === undefined && !ReadOnly) throw invalid('a scope needs a stack, or it must be read-only');
  if (ReadOnly && Allow.length > 0) throw invalid('only a token that can change a stack can have privileges');
  const narrowed = narrowGrants(grants, scope);
  if (narrowed.length === 0)
    throw invalid(`user ${userName} has no role${Stack === undefined ? '' : ` for stack ${Stack}`}`);
  const lost = Allow.find((privilege) => !narrowed.some((grant) => grant.Allow?.includes(privilege)));
  if (lost === undefined) return;
  throw invalid(
    isConfined(lost)
      ? `user ${userName} does not have the privilege ${lost} for stack ${Stack}`
      : `with the privilege ${lost}, the token could reach beyond its stack; create a user for it with: ${COMMAND.userCreate} --allow`,
  );
}

async function createToken(ports: ApiPorts, exchange: Exchange, request: RequestOf<'POST /credentials'>) {
  const { identity, signal } = exchange;
  const { Name, TTLSeconds, Scope, User: name = identity?.user.Spec.Name } = request;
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
  if (user.Spec.Trust !== undefined)
    throw invalid(`user ${user.Spec.Name} belongs to a trust rule, so only its CI jobs get tokens`);
  if (Scope !== undefined) checkScope(Scope, user.Spec.Name, grantsOf(view, user));
  const Token = newSecret();
  const ExpiresAt = wallTime(ports) + TTLSeconds * 1_000;
  const credential = await issueCredential(
    ports,
    user,
    { Type: 'token', Name, ExpiresAt, ...(Scope && { Scope }), Digest: digestOf(Token) },
    signal,
  );
  return json({ ...describeCredential(view, credential), Token });
}
