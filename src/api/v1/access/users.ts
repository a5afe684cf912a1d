import { isDeepStrictEqual } from 'node:util';
import type { RequestOf, UserInfo } from '../../../contract/index.ts';
import { controlError } from '../../../control/index.ts';
import {
  audienceOf,
  COMMAND,
  type Credential,
  findTrustProblem,
  newId,
  type TrustRule,
  type User,
} from '../../../model/index.ts';
import type { Change, Transaction, View } from '../../../store/index.ts';
import { grantsOf } from '../../access/identity.ts';
import { hashPassword } from '../../access/passwords.ts';
import { checkGrants, checkUnchanged, unsavedMeta } from '../../access/requests.ts';
import { accessError, invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json, list } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { downloadKeys } from './issuers.ts';

export function userHandlers(ports: ApiPorts) {
  return {
    'GET /users': async ({ signal }) => {
      const view = await consistentView(ports.swarm, signal);
      return list(view.list('user'), (user) => describeUser(view, user));
    },
    'POST /users': (exchange, body) => createUser(ports, exchange, body),
    'GET /users/{id}': async (exchange) =>
      userResponse(await consistentView(ports.swarm, exchange.signal), exchange.param('id')),
    'POST /users/{id}': (exchange, body) => updateUser(ports, exchange, body),
    'DELETE /users/{id}': async (exchange) => {
      await commit(ports.swarm, exchange.signal, 'the user', (view) => {
        const user = findUser(view, exchange.param('id'));
        exchange.subject = { id: user.ID, name: user.Spec.Name };
        const revocations = [...view.find('credential', 'user', user.ID)].map(revocation);
        return { ...saveUser(user), changes: [{ kind: 'remove', table: 'user', id: user.ID }, ...revocations] };
      });
      return json({});
    },
  } satisfies Handlers;
}

/** Finds a user by ID or name. An ID prefix does not match, because a mistyped name must not select someone else. */
export function findUser(view: View, id: string): User {
  const user = view.get('user', id) ?? view.byName('user', id)[0];
  if (user === undefined) throw controlError('object-not-found', { object: 'user', id });
  return user;
}

export function describeUser(view: View, user: User): UserInfo {
  const { ID, Version, CreatedAt } = user;
  const { Trust, ...spec } = user.Spec;
  return {
    ID,
    Version: Version.Index,
    ...spec,
    Grants: [...grantsOf(view, user)],
    Login: loginMethodOf(user),
    ...(Trust && { Trust: { ...Trust, Claims: [...Trust.Claims], Audience: audienceOf(user) } }),
    CreatedAt,
  };
}

function loginMethodOf({ Spec, Internal }: User): UserInfo['Login'] {
  if (Spec.Trust !== undefined) return 'ci';
  if (Internal.Sso !== undefined) return 'sso';
  return Internal.PasswordHash === undefined ? 'token' : 'password';
}

const noPasswordForJobs = () => invalid('the user of a trust rule has no password, because only its CI jobs log in');

/** Throws if a rule is unsafe, or if this manager cannot read the keys of its issuer. */
async function checkTrust(rule: TrustRule | undefined): Promise<void> {
  if (rule === undefined) return;
  const problem = findTrustProblem(rule);
  if (problem !== undefined) throw invalid(problem);
  await downloadKeys(rule.Issuer);
}

export const revocation = ({ ID }: Credential): Change => ({ kind: 'remove', table: 'credential', id: ID });

/** Returns a transaction that writes a new or changed user together with other changes. */
export function saveUser(user: User, changes: readonly Change[] = [], isNewVersion = false): Transaction {
  const { ID: id, Spec, Internal } = user;
  return {
    preconditions: [
      Internal.Revision === 0
        ? { kind: 'nameFree', table: 'user', name: Spec.Name }
        : { kind: 'revision', table: 'user', id, revision: Internal.Revision },
    ],
    changes: [{ kind: 'put', table: 'user', object: user, ...(isNewVersion && { newVersion: true }) }, ...changes],
  };
}

/** Returns a transaction that sets a password. It ends the logins with the old one, except that of the caller. */
export function savePassword(view: View, user: User, PasswordHash: string, { identity }: Exchange): Transaction {
  const logins = [...view.find('credential', 'user', user.ID)].filter(
    ({ ID, Spec }) => Spec.Type !== 'token' && Spec.TokenID === undefined && ID !== identity?.credential.ID,
  );
  return saveUser({ ...user, Internal: { ...user.Internal, PasswordHash } }, logins.map(revocation), true);
}

const userResponse = (view: View, id: string) => json(describeUser(view, findUser(view, id)));

async function createUser({ swarm, random }: ApiPorts, exchange: Exchange, body: RequestOf<'POST /users'>) {
  const { Name, Grants, Password, Trust } = body;
  checkGrants(Grants);
  if (Trust && Password) throw noPasswordForJobs();
  await checkTrust(Trust);
  const Internal = { Revision: 0, ...(Password && { PasswordHash: await hashPassword(Password, exchange.signal) }) };
  const user = {
    ID: newId(random),
    ...unsavedMeta,
    Spec: { Name, Grants, Disabled: false, ...(Trust && { Trust }) },
    Internal,
  };
  await commit(swarm, exchange.signal, 'the user', (view) => {
    if (view.byName('user', Name).length > 0) throw accessError('user-name-taken', { name: Name });
    return saveUser(user);
  });
  return userResponse(requireManager(swarm).view(), user.ID);
}

async function updateUser({ swarm }: ApiPorts, exchange: Exchange, body: RequestOf<'POST /users/{id}'>) {
  const { Version, Password, ...fields } = body;
  checkGrants(fields.Grants);
  await checkTrust(fields.Trust);
  const hash = Password && (await hashPassword(Password, exchange.signal));
  await commit(swarm, exchange.signal, 'the user', (view) => {
    const stored = findUser(view, exchange.param('id'));
    exchange.subject = { id: stored.ID, name: stored.Spec.Name };
    checkUnchanged(stored, Version);
    if (stored.Internal.Sso && (hash || fields.Grants))
      throw invalid(
        `a single sign-on user has no password, and gets roles from groups; see: ${COMMAND.ssoGrant} --help`,
      );
    if (stored.Spec.Trust && hash) throw noPasswordForJobs();
    if (!stored.Spec.Trust && fields.Trust)
      throw invalid(`user ${stored.Spec.Name} does not belong to a trust rule; choose another name for the rule`);
    const user = { ...stored, Spec: { ...stored.Spec, ...fields } };
    if (hash) return savePassword(view, user, hash, exchange);
    // A job that the new rule would refuse must not keep its token.
    const keepsTokens = isDeepStrictEqual(user.Spec.Trust, stored.Spec.Trust);
    return saveUser(user, keepsTokens ? [] : [...view.find('credential', 'user', user.ID)].map(revocation), true);
  });
  return userResponse(requireManager(swarm).view(), exchange.param('id'));
}
