// @slow

import { X509Certificate } from 'node:crypto';
import type { RequestOptions } from 'node:https';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, bearer, PASSWORD, startAccessApi } from '../../../../test/support/access.ts';
import {
  createRoot,
  issueNodeCertificate,
  newSigningRequest,
  parseNodeCertificate,
  signEndpointCertificate,
} from '../../../ca/index.ts';
import type { ClusterId, NodeId } from '../../../model/index.ts';
import { MAX_LEADERLESS_MS } from '../../access/gate.ts';
import { MAX_CREDENTIALS } from './credentials.ts';

const ALICE = '/ruche/v1/users/alice';
const CREDENTIALS = '/ruche/v1/credentials';
const alice = { Username: 'alice', Password: PASSWORD };

let api: AccessApi;
beforeEach(async () => {
  api = await startAccessApi();
  await api.root('POST', '/ruche/v1/users', { Name: 'alice', Password: PASSWORD, Grants: [{ Role: 'operator' }] });
});
afterEach(() => api.stop());

const login = (body: object, client: RequestOptions = {}) => api.send(client, 'POST', '/ruche/v1/login', body);
const statusOf = async (client: RequestOptions) => (await api.send(client, 'GET', '/services')).status;
const newToken = () => api.root('POST', CREDENTIALS, { Name: 'ci', User: 'alice', TTLSeconds: 600 });

async function certificateLogin(proof: object = alice): Promise<{ cert: string; key: string }> {
  const { request: SigningRequest, privateKey: key } = await newSigningRequest();
  return { cert: (await login({ ...proof, SigningRequest })).body.Certificate, key };
}

test.each<[string, (client: RequestOptions) => unknown]>([
  ['a logout', (client) => api.send(client, 'DELETE', '/ruche/v1/session')],
  ['disabling the user', () => api.root('POST', ALICE, { Disabled: true })],
  ['removing the user', () => api.root('DELETE', ALICE)],
  ['removing the grant', () => api.root('POST', ALICE, { Grants: [] })],
  ['a new password', () => api.root('POST', ALICE, { Password: `new ${PASSWORD}` })],
])('%s ends the streams and the access of a certificate', async (_name, revoke) => {
  const client = await certificateLogin();
  const ended = expect(text(await api.open(client, 'GET', '/events'))).rejects.toThrow('aborted');
  await revoke(client);
  api.clock.advance(1_000);
  await ended;
  expect((await api.send(client, 'GET', '/services')).denial).toBeDefined();
});

const rotateCa = async (GraceSeconds: number): Promise<string> =>
  (await api.root('POST', '/ruche/v1/endpoint/rotate-ca', { GraceSeconds })).CACertificate;

test('rotating the CA ends its certificates and their streams, and tells their users what to do', async () => {
  const [old, token] = [await certificateLogin(), bearer((await newToken()).Token)];
  const ended = expect(text(await api.open(old, 'GET', '/events'))).rejects.toThrow('aborted');
  await rotateCa(60);
  const ca = await rotateCa(60);
  api.clock.advance(1_000);
  await ended;
  // These clients still trust the first CA.
  for (const client of [old, {}])
    expect(await api.send({ ...client, agent: false }, 'GET', '/services')).toMatchObject({
      status: 401,
      raw: expect.stringMatching(/CA was rotated.*ruche endpoint status/),
    });
  expect(await statusOf({ ...token, agent: false })).toBe(200);
  expect(await api.root('GET', CREDENTIALS)).toMatchObject([{ Type: 'token' }]);
  expect(await statusOf({ ...(await certificateLogin()), ca })).toBe(200);
});

test.each([0, 60])('after a grace period of %i s, only the new CA verifies the endpoint', async (seconds) => {
  const token = { ...bearer((await newToken()).Token), agent: false };
  const ca = await rotateCa(seconds);
  api.state.skewMs = seconds * 1_000;
  expect((await api.root('GET', '/ruche/v1/endpoint')).Rotation).toEqual({ At: expect.any(String) });
  await expect(statusOf(token)).rejects.toThrow('certificate');
  expect(await statusOf({ ...token, ca })).toBe(200);
});

test.each(['expiry', 'revocation'])('the %s of a token also applies to the logins with it', async (cause) => {
  const { Token, ID } = await newToken();
  const clients = [bearer(Token), await certificateLogin({ Token })];
  for (const client of clients) {
    expect(await statusOf(client)).toBe(200);
    expect((await api.send(client, 'POST', CREDENTIALS, { Name: 'more', TTLSeconds: 9_000 })).status).toBe(403);
  }
  if (cause === 'expiry') api.state.skewMs = 601_000;
  else await api.root('DELETE', `${CREDENTIALS}/${ID}`);
  for (const client of clients) expect(await statusOf(client)).toBe(401);
  expect((await login({ Token })).denial?.stage).toBe('authentication');
  expect((await api.send(bearer(Token), 'GET', '/services')).raw).toContain('ruche token create');
});

test('users manage only their own credentials, and no response contains a hash or a key', async () => {
  await api.user('boss', { Role: 'admin' });
  const [foreign] = await api.root('GET', CREDENTIALS);
  const client = await certificateLogin();
  expect((await api.send(client, 'POST', CREDENTIALS, { Name: 'x', User: 'boss', TTLSeconds: 9 })).status).toBe(403);
  expect((await api.send(client, 'DELETE', `${CREDENTIALS}/${foreign.ID}`)).status).toBe(404);
  expect((await api.send(client, 'POST', CREDENTIALS, { Name: 'x', TTLSeconds: 9_000 })).status).toBe(200);
  expect((await api.send(client, 'GET', CREDENTIALS)).body).toMatchObject([{ User: 'alice' }, { User: 'alice' }]);
  for (const path of [ALICE, CREDENTIALS, '/ruche/v1/endpoint'])
    expect(JSON.stringify(await api.root('GET', path))).not.toMatch(/argon2|Digest|ruche_|PRIVATE/);
});

test('frequent logins with a token replace only each other', async () => {
  const client = await certificateLogin();
  const { Token } = await newToken();
  for (let count = 0; count <= MAX_CREDENTIALS; count++) expect((await login({ Token })).status).toBe(200);
  expect((await api.send(client, 'GET', CREDENTIALS)).body).toHaveLength(MAX_CREDENTIALS + 2);
});

test("a node's or a forged certificate is not a user's, and a user's is not a node's", async () => {
  const now = Date.now();
  const root = await createRoot(now, 'ruche-endpoint-ca');
  const identity = { nodeId: 'alice' as NodeId, clusterId: 'c' as ClusterId, role: 'manager' } as const;
  const node = await issueNodeCertificate(root, identity, { now, expiryMs: 60_000 });
  expect(await statusOf({ cert: node.certificate, key: node.privateKey })).toBe(401);
  const { request, privateKey: key } = await newSigningRequest();
  const forged = await signEndpointCertificate(root, request, { user: 'alice' }, { now, expiresAt: now + 60_000 });
  expect(await statusOf({ cert: forged, key })).toBe(401);
  const { cert } = await certificateLogin();
  expect(parseNodeCertificate(cert)).toBeUndefined();
  expect(await statusOf(bearer(new X509Certificate(cert).fingerprint256.replaceAll(':', '').toLowerCase()))).toBe(401);
});

test('password guessing is limited without locking out other addresses', async () => {
  const guesses = await Promise.all(
    Array.from({ length: 8 }, (_, at) => login({ Username: at % 2 ? 'ALICE' : 'alice', Password: `guess${at}` })),
  );
  expect(guesses.map(({ status }) => status).sort()).toEqual([401, 401, 401, 401, 401, 429, 429, 429]);
  expect(await login(alice)).toMatchObject({ status: 429, denial: { stage: 'authentication' } });
  expect(api.state.last?.loginName).toBe('alice');
  expect((await login(alice, { localAddress: '127.0.0.2' })).status).toBe(200);
  expect((await login({ ...alice, Username: 'nobody' })).raw).toBe(guesses.find(({ status }) => status === 401)?.raw);
  api.clock.advance(60_000);
  expect((await login(alice)).status).toBe(200);
});

test('a session requires both its cookie and its key, because other ports of the host receive the cookie', async () => {
  const [{ headers, body }, other] = [await login(alice), await login(alice)];
  const cookie = headers['set-cookie']?.[0]?.split(';')[0] ?? '';
  const key = { 'x-ruche-session-key': body.SessionKey };
  const asToken = { authorization: `Bearer ${cookie.split('=')[1]}` };
  for (const partial of [{ cookie }, key, asToken, { cookie, 'x-ruche-session-key': other.body.SessionKey }])
    expect(await statusOf({ headers: partial })).toBe(401);
  const session = await api.send({ headers: { cookie, ...key } }, 'GET', '/ruche/v1/session');
  expect(session.status).toBe(200);
  expect(session.raw).not.toContain(body.SessionKey);
});

test('a session cookie works only for pages of the same origin', async () => {
  const session = await login(alice);
  const [header = ''] = session.headers['set-cookie'] ?? [];
  expect(header).toMatch(/^__Host-.*Secure; HttpOnly; SameSite=Strict$/);
  const browser = (headers: object = {}) => ({
    headers: { cookie: header.split(';')[0], 'x-ruche-session-key': session.body.SessionKey, ...headers },
  });
  const change = async (client: RequestOptions, CurrentPassword = PASSWORD) =>
    (await api.send(client, 'POST', '/ruche/v1/session/password', { CurrentPassword, Password: `new ${PASSWORD}` }))
      .status;
  const samePage = browser({ origin: `https://127.0.0.1:${api.port}` });
  expect(await change(browser())).toBe(403);
  expect(await change(browser({ origin: 'https://127.0.0.1:8443' }))).toBe(403);
  expect(await statusOf(browser({ 'sec-fetch-site': 'same-site' }))).toBe(403);
  expect((await login(alice, browser({ origin: 'null' }))).status).toBe(403);
  expect(await change(samePage, 'wrong')).toBe(401);
  expect(await change(samePage)).toBe(200);
  expect(await statusOf(browser())).toBe(200);
  expect((await login(alice)).status).toBe(401);
});

test('a manager without a leader stops serving logs and exec, because it could miss a revocation', async () => {
  const client = bearer((await newToken()).Token);
  const exec = async () => (await api.send(client, 'POST', '/containers/shop_web.1/exec', {})).status;
  const ended = expect(
    text(await api.open(client, 'GET', '/services/shop_web/logs?stdout=1&follow=1')),
  ).rejects.toThrow('aborted');
  api.clock.advance(1_000);
  Object.assign(api.swarm.manager() ?? {}, { leader: () => undefined });
  expect(await exec()).toBe(201);
  api.clock.advance(MAX_LEADERLESS_MS + 1_000);
  await ended;
  expect(await exec()).toBe(503);
  expect((await api.send(client, 'GET', '/ruche/v1/status')).status).toBe(200);
});

test('rejects grants and passwords that are probably mistakes', async () => {
  const update = (body: object) => expect(api.root('POST', ALICE, body)).rejects;
  await update({ Grants: [{ Role: 'operator', Stacks: ['shop'] }] }).toThrow(
    'only Role, Stack, PreviewsOnly and Allow',
  );
  await update({ Grants: [{ Role: 'admin', Stack: 'shop' }] }).toThrow('cannot be limited');
  await update({ Grants: [{ Role: 'operator', Allow: ['binds'] }] }).toThrow('one of bind[:VALUE]');
  await update({ Password: 'short' }).toThrow('Password must be 12 to');
});

test("the endpoint lists a manager's address once, even if it is also a name", async () => {
  const { URLs } = await api.root('POST', '/ruche/v1/endpoint', { Names: [] });
  expect(URLs).toHaveLength(1);
  const updated = await api.root('POST', '/ruche/v1/endpoint', { Names: [new URL(URLs[0]).hostname] });
  expect(updated.URLs).toEqual(URLs);
});

test('the endpoint serves added names and a supplied certificate, and closes when it is disabled', async () => {
  const update = (body: object) => api.root('POST', '/ruche/v1/endpoint', body);
  const client = { ...(await certificateLogin()), agent: false };
  await update({ Names: ['swarm.example'] });
  expect(await statusOf({ ...client, servername: 'swarm.example' })).toBe(200);
  const now = Date.now();
  const root = await createRoot(now);
  const { request, privateKey: Key } = await newSigningRequest();
  const Certificate = await signEndpointCertificate(
    root,
    request,
    { hosts: ['127.0.0.1'] },
    { now, expiresAt: now + 3_600_000 },
  );
  await expect(update({ Tls: { Certificate, Key: root.privateKey } })).rejects.toThrow('does not belong');
  await update({ Tls: { Certificate, Key } });
  expect(await statusOf({ ...client, ca: root.certificate })).toBe(200);
  await update({ Tls: null });
  expect(await statusOf(client)).toBe(200);
  await update({ Enabled: false });
  await expect(statusOf(client)).rejects.toThrow('ECONNREFUSED');
});
