// @slow

import { afterAll, afterEach, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { type AccessApi, bearer, PASSWORD, startAccessApi } from '../../../../test/support/access.ts';
import { type CiSystem, GITHUB_CLAIMS, startCiSystem } from '../../../../test/support/ci-system.ts';
import { MAX_CREDENTIALS, newSecret } from './credentials.ts';
import { DOWNLOAD_INTERVAL_MS, MAX_KEY_AGE_MS } from './issuers.ts';

const USER = '/ruche/v1/users/shop-ci';
const Grants = [{ Role: 'operator', Stack: 'shop' }];
const Claims = [
  { Name: 'ref', Value: 'refs/heads/main' },
  { Name: 'repository_id', Value: '1234' },
];

let ci: CiSystem;
let api: AccessApi;
let audience: string;
const rule = (fields = {}) => ({ Issuer: ci.issuer, Claims, TTLSeconds: 100, ...fields });
const issue = (claims = {}) => ci.issue(audience, { ...GITHUB_CLAIMS, ...claims });
const login = (IDToken: string, Token?: string) => api.send({}, 'POST', '/ruche/v1/login/ci', { IDToken, Token });
const statusWith = async (token: string) => (await api.send(bearer(token), 'GET', '/services')).status;

beforeAll(async () => {
  ci = await startCiSystem();
});
afterAll(() => ci.stop());
beforeEach(async () => {
  ci.state.isDown = false;
  api = await startAccessApi();
  audience = (await api.root('POST', '/ruche/v1/users', { Name: 'shop-ci', Grants, Trust: rule() })).Trust.Audience;
});
afterEach(() => api.stop());

test('a job gets the grants of its rule, until it stops renewing its token', async () => {
  const { Token } = (await login(await issue())).body;
  expect((await api.send(bearer(Token), 'GET', '/services')).body).toMatchObject([{ Spec: { Name: 'shop_web' } }]);
  const [first] = await api.root('GET', '/ruche/v1/credentials');
  api.state.skewMs = 90_000;
  await login(await issue(), Token);
  api.state.skewMs = 150_000;
  expect(await statusWith(Token)).toBe(200);
  expect(await api.root('GET', '/ruche/v1/credentials')).toMatchObject([
    { ID: first.ID, Name: 'acme/shop run 77 by alice' },
  ]);
  api.state.skewMs = 200_000;
  expect(await statusWith(Token)).toBe(401);
});

test('refuses forged tokens, and contacts no address that they name', async () => {
  const other = await startCiSystem();
  onTestFinished(other.stop);
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url');
  const [header, , signature] = (await issue({ repository_id: '9' })).split('.');
  const [, payload] = (await issue()).split('.');
  const forgeries = [
    [`${header}.${payload}.${signature}`, 'signature'],
    [`${encode({ alg: 'none' })}.${payload}.`, 'algorithm'],
    [`${encode({ alg: 'RS256', kid: 'x', jku: `${other.issuer}/jwks` })}.${payload}.${signature}`, 'signature'],
    [await other.issue(audience, GITHUB_CLAIMS), 'claim iss'],
    [await issue({ nbf: Math.floor(Date.now() / 1_000) + 200 }), 'claim nbf'],
    ['junk', 'not a signed'],
  ] as const;
  for (const [token, reason] of forgeries)
    expect(await login(token)).toMatchObject({ status: 401, raw: expect.stringContaining(reason) });
  expect([other.state.requests, await api.root('GET', '/ruche/v1/credentials')]).toEqual([0, []]);
});

test('refuses an ID token that lasts more than three hours, even shortly before it expires', async () => {
  const lasting = (hours: number) => ci.issue(audience, GITHUB_CLAIMS, { lifetimeSeconds: hours * 3_600 });
  expect((await login(await lasting(3))).body).toHaveProperty('Token');
  const token = await lasting(4);
  for (const hoursLater of [0, 3.5]) {
    api.state.skewMs = hoursLater * 3_600_000;
    expect(await login(token)).toMatchObject({ status: 401, raw: expect.stringContaining('more than 3 hours') });
  }
});

test('limits the downloads of keys, also while the issuer fails, and follows a change of keys', async () => {
  const old = await issue();
  await login(old);
  ci.replaceKey();
  const current = await issue();
  const statuses = async (token: string) => {
    const before = ci.state.requests;
    const responses = await Promise.all([login(token), login(token)]);
    return [...new Set([...responses, await login(token)].map(({ status }) => status)), ci.state.requests - before];
  };
  expect(await statuses(current)).toEqual([401, 0]);
  ci.state.isDown = true;
  api.clock.advance(DOWNLOAD_INTERVAL_MS);
  expect([await statuses(current), await statuses(old)]).toEqual([
    [503, 1],
    [200, 0],
  ]);
  ci.state.isDown = false;
  api.clock.advance(MAX_KEY_AGE_MS);
  expect([await statuses(old), await statuses(current)]).toEqual([
    [401, 2],
    [200, 0],
  ]);

  for (let count = 0; count < 30; count++) await login(old);
  expect((await login(old)).status).toBe(429);
});

test('a token ends when its rule is changed, disabled or removed', async () => {
  const { Token } = (await login(await issue())).body;
  await api.root('POST', USER, { Trust: rule({ Claims: Claims.slice(1) }) });
  expect(await statusWith(Token)).toBe(401);
  await login(await issue({ ref: 'refs/heads/test' }), Token);
  expect(await statusWith(Token)).toBe(200);
  await api.root('POST', USER, { Disabled: true });
  expect([await statusWith(Token), (await login(await issue())).raw]).toEqual([
    401,
    expect.stringContaining('disabled'),
  ]);
  await api.root('DELETE', USER);
  await api.root('POST', '/ruche/v1/users', { Name: 'shop-ci', Grants, Trust: rule() });
  expect((await login(await issue())).raw).toContain('claim aud');
});

test('a job gets no lasting credential, and cannot renew that of another user', async () => {
  const { Token } = (await login(await issue())).body;
  const lasting = { Name: 'lasting', User: 'shop-ci', TTLSeconds: 9_999 };
  expect((await api.send(bearer(Token), 'POST', '/ruche/v1/credentials', lasting)).status).toBe(403);
  await expect(api.root('POST', '/ruche/v1/credentials', lasting)).rejects.toThrow('only its CI jobs');
  await expect(api.root('POST', USER, { Password: PASSWORD })).rejects.toThrow('no password');
  const { Credential, User } = (await api.send({}, 'POST', '/ruche/v1/login', { Token })).body;
  expect([User.Login, Credential.Name]).toEqual(['ci', 'acme/shop run 77 by alice']);
  expect(Date.parse(Credential.ExpiresAt) - Date.now()).toBeLessThanOrEqual(100_000);

  await api.user('boss', { Role: 'admin' });
  const foreign = await api.root('POST', '/ruche/v1/credentials', { ...lasting, User: 'boss' });
  expect((await login(await issue(), foreign.Token)).raw).toContain('already in use');
  await expect(api.root('POST', '/ruche/v1/users/boss', { Trust: rule() })).rejects.toThrow('does not belong');
});

test('at the limit, a new job replaces the token that was renewed longest ago', async () => {
  const idToken = await issue();
  const [running, finished] = [newSecret(), newSecret()];
  for (const token of [running, finished, running]) await login(idToken, token);
  for (let count = 1; count < MAX_CREDENTIALS; count++) expect((await login(idToken)).status).toBe(200);
  expect([await statusWith(running), await statusWith(finished)]).toEqual([200, 401]);
});

test('refuses a rule whose issuer is insecure, unreachable or spelled differently in its tokens', async () => {
  const replace = (Issuer: string) => api.root('POST', USER, { Trust: rule({ Issuer }) });
  await expect(replace('http://ci.example')).rejects.toThrow('https://');
  await expect(replace(`${ci.issuer}/wrong`)).rejects.toThrow('status 404');
  await expect(replace(`${ci.issuer}/`)).rejects.toThrow(`it calls itself ${ci.issuer})`);
});
