// @slow

import { hash } from 'node:crypto';
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from 'vitest';
import { type AccessApi, startAccessApi } from '../../../../test/support/access.ts';
import { REDIRECT_URI, signIn, startIdentityProvider } from '../../../../test/support/identity-provider.ts';

const accounts: Record<string, object> = {};
const Grants = [{ Role: 'operator', Stack: 'shop' }];
const settings = {
  ClientID: 'ruche',
  ClientSecret: 'client-secret',
  Scopes: ['profile'],
  UsernameClaim: 'preferred_username',
  GroupsClaim: 'groups',
};
let provider: Awaited<ReturnType<typeof startIdentityProvider>>;
let api: AccessApi;
const configure = (body: object) => api.root('POST', '/ruche/v1/endpoint', body);

beforeAll(async () => {
  provider = await startIdentityProvider(accounts);
});
afterAll(() => provider.stop());
beforeEach(async () => {
  accounts.sam = { preferred_username: 'sam', groups: ['staff', 'shop-team'] };
  api = await startAccessApi();
  await configure({ Sso: { ...settings, Issuer: provider.issuer }, GroupGrants: [{ Group: 'shop-team', Grants }] });
});
afterEach(() => api.stop());

async function authorize(subject: string) {
  const [State, CodeVerifier] = ['state', 'v'.repeat(43)];
  const query = new URLSearchParams({
    redirect_uri: REDIRECT_URI,
    state: State,
    code_challenge: hash('sha256', CodeVerifier, 'base64url'),
  });
  const { body } = await api.send({}, 'GET', `/ruche/v1/login/sso?${query}`);
  return { CallbackURL: await signIn(body.URL, subject), State, CodeVerifier };
}
const login = (Sso: object) => api.send({}, 'POST', '/ruche/v1/login', { Sso });

test.each<[string, () => Promise<unknown>]>([
  ['the grant of the group is removed', () => configure({ GroupGrants: [] })],
  ['single sign-on is disabled', () => configure({ Sso: null })],
  [
    'a login shows that the user has left the group',
    async () => {
      accounts.sam = { preferred_username: 'sam', groups: [] };
      expect((await login(await authorize('sam'))).status).toBe(401);
    },
  ],
])('a user has the role of their group until %s', async (_name, withdraw) => {
  const { body, headers } = await login(await authorize('sam'));
  expect(body).toMatchObject({ User: { Name: 'sam', Login: 'sso', Grants } });
  const client = {
    headers: { cookie: headers['set-cookie']?.[0]?.split(';')[0], 'x-ruche-session-key': body.SessionKey },
  };
  expect((await api.send(client, 'GET', '/services')).body).toMatchObject([{ Spec: { Name: 'shop_web' } }]);
  await withdraw();
  expect((await api.send(client, 'GET', '/services')).status).toBe(403);
});

test('rejects a stolen code, another state and a replay', async () => {
  for (const change of [{ CodeVerifier: 'w'.repeat(43) }, { State: 'other' }])
    expect((await login({ ...(await authorize('sam')), ...change })).denial?.stage).toBe('authentication');
  const result = await authorize('sam');
  expect([(await login(result)).status, (await login(result)).status]).toEqual([200, 401]);
});

test("an account cannot take over another user's name, and one without a role is not stored", async () => {
  await api.user('boss', { Role: 'admin' });
  accounts.impostor = { preferred_username: 'Boss', groups: ['shop-team'] };
  accounts.guest = { preferred_username: 'guest', groups: ['staff'] };
  expect((await login(await authorize('impostor'))).denial?.reason).toContain('another user is named');
  expect((await login(await authorize('guest'))).denial?.reason).toContain('no group');
  expect(await api.root('GET', '/ruche/v1/users')).toHaveLength(1);
});

test('rejects an unusable provider, and never returns the client secret', async () => {
  await expect(configure({ Sso: { ...settings, Issuer: 'http://id.example' } })).rejects.toThrow('https://');
  await expect(configure({ Sso: { ...settings, Issuer: `${provider.issuer}/wrong` } })).rejects.toThrow('cannot read');
  expect(JSON.stringify(await configure({}))).not.toContain('client-secret');
});
