import { Permissions } from '../../src/model/access/permissions.ts';
import { ApiError, isLab, queries, request, SESSION_KEY, send, v1 } from './api.ts';
import type { LoginRequest, SessionInfo } from './types.ts';

const SSO_PATH = '/ui/callback';

/** Returns the current session, or `null` if the user has to log in. */
export async function fetchSession(): Promise<SessionInfo | null> {
  // A request without a key would only add a denial to the audit log.
  if (!localStorage.getItem(SESSION_KEY) && !currentSession()) return null;
  return send(v1('GET /session')).catch((error: unknown) => {
    if (error instanceof ApiError && error.status === 401) return null;
    throw error;
  });
}

function startSession({ SessionKey = '', ...session }: SessionInfo): void {
  localStorage.setItem(SESSION_KEY, SessionKey);
  queries.setQueryData(['session'], session);
}

export const logIn = async (body: LoginRequest) => startSession(await send(v1('POST /login', { body })));

export async function logOut(): Promise<void> {
  await send(v1('DELETE /session'));
  localStorage.removeItem(SESSION_KEY);
  location.assign('/ui/');
}

/** Completes the login that the address contains, if any: a lab's link, or the return from an identity provider. */
export async function loginFromAddress(): Promise<void> {
  const code = new URLSearchParams(location.hash.slice(1)).get('code');
  if (isLab && code !== null) {
    history.replaceState(null, '', location.pathname);
    const response = await request('/lab/login', { method: 'POST', headers: { 'X-Login-Code': code } });
    startSession(await response.json());
  } else if (location.pathname === SSO_PATH) {
    const CallbackURL = location.href;
    const { State, CodeVerifier, returnTo = '/ui/' } = JSON.parse(sessionStorage.getItem('sso') ?? '{}');
    sessionStorage.removeItem('sso');
    history.replaceState(null, '', returnTo);
    if (State === undefined) throw new Error('this login was not started in this tab; try again');
    await logIn({ Sso: { CallbackURL, State, CodeVerifier } });
  }
}

/** Sends the browser to the identity provider. */
export async function startSso(): Promise<void> {
  const [State, CodeVerifier] = [crypto.randomUUID(), crypto.randomUUID() + crypto.randomUUID()];
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(CodeVerifier)));
  const challenge = btoa(String.fromCharCode(...digest))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replace('=', '');
  const query = {
    redirect_uri: location.origin + SSO_PATH,
    state: State,
    code_challenge: challenge,
  };
  sessionStorage.setItem('sso', JSON.stringify({ State, CodeVerifier, returnTo: location.pathname + location.search }));
  location.assign((await send(v1('GET /login/sso', { query }))).URL);
}

export const currentSession = () => queries.getQueryData<SessionInfo>(['session']);
export const permissions = () => new Permissions(currentSession()?.User.Grants ?? []);

/** Each function returns the reason why the user may not take an action, or `undefined`. The server checks it again. */
export const denial = {
  admin: () => (permissions().isAdmin ? undefined : 'This requires the admin role.'),
  privilege: (name: 'nodes' | 'containers') =>
    permissions().allows(name) ? undefined : `This requires the admin role or the privilege “${name}”.`,
  create: () => (permissions().operatesAnyStack ? undefined : 'This requires the operator role.'),
  operate: (stack: string | undefined) =>
    permissions().operates(stack) ? undefined : `This requires the operator role for ${stack ?? 'all stacks'}.`,
};
