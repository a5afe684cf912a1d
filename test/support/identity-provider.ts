import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import Provider from 'oidc-provider';

export const REDIRECT_URI = 'http://127.0.0.1:8250/callback';

/** Starts a real OpenID provider on loopback, with the client `ruche`. `accounts` has the claims of each subject. */
export async function startIdentityProvider(accounts: Readonly<Record<string, object>>, redirectUri = REDIRECT_URI) {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const issuer = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const provider = new Provider(issuer, {
    clients: [
      {
        client_id: 'ruche',
        client_secret: 'client-secret',
        redirect_uris: [redirectUri],
        id_token_signed_response_alg: 'ES256',
      },
    ],
    jwks: { keys: [generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey.export({ format: 'jwk' })] },
    claims: { profile: ['preferred_username', 'groups'], email: ['email'] },
    ttl: { AccessToken: 600, AuthorizationCode: 600, Grant: 600, IdToken: 600, Interaction: 600, Session: 600 },
    findAccount: (_context, sub) => ({ accountId: sub, claims: () => ({ sub, ...accounts[sub] }) }),
  });
  server.on('request', provider.callback());
  return { issuer, stop: () => server.close().closeAllConnections() };
}

/** Fills in the provider's login and consent forms as a browser would. Returns the address that it redirects to. */
export async function signIn(start: string, subject: string, redirectUri = REDIRECT_URI): Promise<string> {
  const cookies = new Map<string | undefined, string>();
  const prompts = ['login', 'consent'];
  let url = start;
  while (!url.startsWith(redirectUri)) {
    const form = url.includes('/interaction/') && {
      method: 'POST',
      body: new URLSearchParams({ prompt: prompts.shift() ?? '', login: subject }),
    };
    const response = await fetch(url, {
      redirect: 'manual',
      headers: { cookie: [...cookies.values()].join('; ') },
      ...form,
    });
    for (const cookie of response.headers.getSetCookie()) cookies.set(cookie.split('=')[0], cookie.split(';')[0] ?? '');
    const [location, page] = [response.headers.get('location'), await response.text()];
    if (location === null) throw new Error(`the provider responded with ${response.status}: ${page}`);
    url = new URL(location, url).href;
  }
  return url;
}
