import { X509Certificate } from 'node:crypto';
import { signEndpointCertificate } from '../../../ca/index.ts';
import type { LoginRequest, SessionInfo } from '../../../contract/index.ts';
import type { Credential, HttpsEndpoint, User } from '../../../model/index.ts';
import { advise, COMMAND } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import {
  CERTIFICATE_MS,
  digestOf,
  endpointOf,
  identityOf,
  requireIdentity,
  SESSION_COOKIE,
  sessionSecret,
  wallTime,
} from '../../access/identity.ts';
import { hashPassword, LoginLimiter, verifyPassword } from '../../access/passwords.ts';
import { accessError, denied, invalid } from '../../http/errors.ts';
import type { Exchange, Identity } from '../../http/exchange.ts';
import { type JsonResponse, json } from '../../http/response.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts, ManagerPort } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { describeCredential, issueCredential, newSecret, revokeCredential } from './credentials.ts';
import { endpointUrls } from './endpoint.ts';
import { IssuerKeys } from './issuers.ts';
import { loginJob } from './job-login.ts';
import { authorizationUrl, completeSso } from './sso.ts';
import { describeUser, findUser, savePassword } from './users.ts';

/** The lifetime of a browser session, and of every single sign-on. */
const SESSION_MS = 12 * 3_600_000;

export function loginHandlers(ports: ApiPorts) {
  const limiter = new LoginLimiter(ports.clock);
  const issuerKeys = new IssuerKeys(ports.clock);
  const view = () => requireManager(ports.swarm).view();
  return {
    'GET /login': () => {
      const { Sso, Tls, CACert } = requireEndpoint(view()).Internal;
      const HasLeader = requireManager(ports.swarm).leader() !== undefined;
      return json({ Sso: Sso !== undefined, HasLeader, ...(Tls === undefined && { CACertificate: CACert }) });
    },
    'GET /login/sso': async (exchange) =>
      json({
        URL: await limiter.run(addressOf(exchange), undefined, () => authorizationUrl(view(), exchange.queryParams)),
      }),
    'POST /login': (exchange, body) => login(ports, limiter, exchange, body),
    'POST /login/ci': async (exchange, body) => {
      requireEndpoint(view());
      return json(await limiter.run(addressOf(exchange), undefined, () => loginJob(ports, issuerKeys, exchange, body)));
    },
    'GET /session': (exchange) => json(describeSession(requireManager(ports.swarm), callerOf(exchange))),
    'DELETE /session': async (exchange) => {
      await revokeCredential(ports, exchange, callerOf(exchange).credential.ID);
      return withCookie({}, '', 0);
    },
    'POST /session/password': async (exchange, body) => {
      const { signal } = exchange;
      const { user, credential } = callerOf(exchange);
      if (credential.Spec.Scope !== undefined) throw denied("changing a password requires all of the user's grants");
      const { CurrentPassword, Password } = body;
      await limiter.run(addressOf(exchange), user.Spec.Name, () => checkPassword(user, CurrentPassword, signal));
      const hash = await hashPassword(Password, signal);
      await commit(ports.swarm, signal, 'the user', (latest) => {
        const current = findUser(latest, user.ID);
        if (current.Internal.PasswordHash !== user.Internal.PasswordHash) throw accessError('login-failed');
        return savePassword(latest, current, hash, exchange);
      });
      return json({});
    },
  } satisfies Handlers;
}

async function login(ports: ApiPorts, limiter: LoginLimiter, exchange: Exchange, request: LoginRequest) {
  const { signal } = exchange;
  const manager = requireManager(ports.swarm);
  requireEndpoint(manager.view());
  exchange.loginName = manager.view().byName('user', request.Username ?? '')[0]?.Spec.Name;
  const address = addressOf(exchange);
  const { user, token } = await limiter.run(address, request.Username, () => authenticate(ports, request, signal));

  // The authentication has waited for all earlier commits, so this is not a CA that has already been replaced.
  const { CACert, CAKey, Rotation } = requireEndpoint(manager.view()).Internal;
  const { SigningRequest } = request;
  const now = wallTime(ports);
  const lifetimeMs = SigningRequest && user.Internal.Sso === undefined ? CERTIFICATE_MS : SESSION_MS;
  const expiresAt = Math.min(now + lifetimeMs, token?.Spec.ExpiresAt ?? Number.POSITIVE_INFINITY);
  const issue = async (Type: 'session' | 'certificate', proof: string | Buffer) => {
    const fields = {
      Type,
      Name: token && user.Spec.Trust ? token.Spec.Name : `login from ${address}`,
      ExpiresAt: expiresAt,
      ...(token && { TokenID: token.ID }),
      ...(token?.Spec.Scope && { Scope: token.Spec.Scope }),
      ...(Type === 'certificate' && Rotation && { CAGeneration: Rotation.Generation }),
    };
    const credential = await issueCredential(ports, user, { ...fields, Digest: digestOf(proof) }, signal);
    exchange.identity = identityOf(manager.view(), user, credential);
    return describeSession(manager, exchange.identity);
  };
  if (SigningRequest === undefined) {
    const [cookie, SessionKey] = [newSecret(), newSecret()];
    const session = await issue('session', sessionSecret(cookie, SessionKey));
    return withCookie({ ...session, SessionKey }, cookie, expiresAt - now);
  }
  const issuer = { certificate: CACert, privateKey: CAKey };
  const Certificate = await signEndpointCertificate(
    issuer,
    SigningRequest,
    { user: user.Spec.Name },
    { now, expiresAt },
  );
  return json({ ...(await issue('certificate', new X509Certificate(Certificate).raw)), Certificate });
}

async function authenticate(
  ports: ApiPorts,
  { Username, Password, Token, Sso }: LoginRequest,
  signal: AbortSignal,
): Promise<{ readonly user: User; readonly token?: Credential }> {
  if ([Username ?? Password, Token, Sso].filter(Boolean).length !== 1)
    throw invalid('a login requires either Username and Password, or Token, or Sso');
  const view = await consistentView(ports.swarm, signal);
  if (Sso !== undefined) return { user: await completeSso(ports, Sso, signal) };
  if (Token === undefined)
    return { user: await checkPassword(view.byName('user', Username ?? '')[0], Password ?? '', signal) };
  const { user, credential } = requireIdentity(view, { type: 'token', digest: digestOf(Token) }, wallTime(ports));
  return { user, token: credential };
}

async function checkPassword(user: User | undefined, password: string, signal: AbortSignal): Promise<User> {
  const isCorrect = await verifyPassword(password, user?.Internal.PasswordHash, signal);
  if (!isCorrect || user === undefined || user.Spec.Disabled) throw accessError('login-failed');
  return user;
}

function requireEndpoint(view: View): HttpsEndpoint {
  const endpoint = endpointOf(view);
  if (!endpoint?.Spec.Enabled)
    throw invalid(advise`the HTTPS endpoint is disabled; run: ${{ Kind: 'enable-endpoint' }}`);
  return endpoint;
}

function callerOf({ identity }: Exchange): Identity {
  if (identity === undefined)
    throw invalid(`this connection has full access and no user; select a context from ${COMMAND.login}`);
  return identity;
}

const addressOf = ({ caller }: Exchange) => ('address' in caller ? caller.address : caller.kind);

function describeSession(manager: ManagerPort, { user, credential, permissions }: Identity): SessionInfo {
  const view = manager.view();
  return {
    // Clients decide from these grants what they offer, so a narrowed token reports its own.
    User: { ...describeUser(view, user), Grants: [...permissions.grants] },
    Credential: describeCredential(view, credential),
    URLs: endpointUrls(view),
    HasLeader: manager.leader() !== undefined,
  };
}

function withCookie<Body>(body: Body, secret: string, lifetimeMs: number): JsonResponse<Body> {
  const cookie = `${SESSION_COOKIE}=${secret}; Max-Age=${Math.ceil(lifetimeMs / 1_000)}; Path=/; Secure; HttpOnly; SameSite=Strict`;
  return { kind: 'json', status: 200, body, headers: { 'Set-Cookie': cookie } };
}
