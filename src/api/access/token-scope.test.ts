// @slow

import type { RequestOptions } from 'node:https';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type AccessApi, bearer, PASSWORD, stackService, startAccessApi } from '../../../test/support/access.ts';
import { newSigningRequest } from '../../ca/index.ts';
import type { TokenScope } from '../../model/index.ts';
import { MAX_CREDENTIALS } from '../v1/access/credentials.ts';

const CREDENTIALS = '/ruche/v1/credentials';
const LOGIN = '/ruche/v1/login';
const SESSION = '/ruche/v1/session';
const wide = ['bind', 'containers', 'images', 'nodes', 'privileged', 'secret:blog_data', 'network', 'network:host'];
const confined = ['port:443', 'host:shop.example.com', 'network:blog_net'];

let api: AccessApi;
let admin: RequestOptions;
beforeAll(async () => {
  api = await startAccessApi();
  admin = await api.user('ada', { Role: 'admin' });
  await api.root('POST', '/ruche/v1/users/ada', { Password: PASSWORD });
  await api.user('olivia', { Role: 'operator', Allow: [...wide, ...confined] });
  await api.user('bert', { Role: 'operator', Stack: 'blog' }, { Role: 'viewer', Stack: 'shop' });
});
afterAll(() => api.stop());

const create = (User: string, Scope: object) =>
  api.send(admin, 'POST', CREDENTIALS, { Name: 'narrow', User, TTLSeconds: 600, Scope });
const newToken = async (user: string, scope: TokenScope): Promise<string> => (await create(user, scope)).body.Token;
const grantsOf = async (client: RequestOptions) => (await api.send(client, 'GET', SESSION)).body.User.Grants;

async function certificateLogin(Token: string): Promise<RequestOptions> {
  const { request: SigningRequest, privateKey: key } = await newSigningRequest();
  return { key, cert: (await api.send({}, 'POST', LOGIN, { Token, SigningRequest })).body.Certificate };
}

async function browserLogin(Token: string): Promise<RequestOptions> {
  const { headers, body } = await api.send({}, 'POST', LOGIN, { Token });
  const cookie = headers['set-cookie']?.[0]?.split(';')[0];
  return { headers: { cookie, 'x-ruche-session-key': body.SessionKey, origin: `https://127.0.0.1:${api.port}` } };
}

test.each<[string, TokenScope, object[]]>([
  ['ada', { ReadOnly: true }, [{ Role: 'viewer' }]],
  ['ada', { Stack: 'shop' }, [{ Role: 'operator', Stack: 'shop' }]],
  ['ada', { Stack: 'shop', Allow: ['port:443'] }, [{ Role: 'operator', Stack: 'shop', Allow: ['port:443'] }]],
  ['olivia', { Stack: 'shop' }, [{ Role: 'operator', Stack: 'shop', Allow: confined }]],
  ['olivia', { Stack: 'shop', ReadOnly: true }, [{ Role: 'viewer', Stack: 'shop' }]],
  ['bert', { Stack: 'shop' }, [{ Role: 'viewer', Stack: 'shop' }]],
  ['bert', { ReadOnly: true }, ['blog', 'shop'].map((Stack) => ({ Role: 'viewer', Stack }))],
])('a token of %s with the scope %j has the grants %j', async (user, scope, grants) => {
  expect(await grantsOf(bearer(await newToken(user, scope)))).toEqual(grants);
});

test.each<[string, object, string]>([
  ['ada', {}, 'needs a stack'],
  ['ada', { ReadOnly: false }, 'needs a stack'],
  ['ada', { stack: 'shop' }, 'Scope'],
  ['ada', { ReadOnly: true, Allow: ['port'] }, 'can have privileges'],
  ['ada', { Stack: 'shop', Allow: ['bind:/'] }, 'could reach beyond its stack'],
  ['bert', { Stack: 'blog', Allow: ['port:443'] }, 'does not have'],
  ['bert', { Stack: 'other' }, 'has no role'],
])('rejects a token of %s with the scope %j', async (user, scope, message) => {
  expect(await create(user, scope)).toMatchObject({ status: 400, raw: expect.stringContaining(message) });
});

test('a token loses what its user loses, and stays narrow when its user gains a role', async () => {
  await api.user('carl', { Role: 'operator', Allow: ['port'] });
  const client = bearer(await newToken('carl', { Stack: 'shop', Allow: ['port:443'] }));
  const grantsAfter = async (grant: object) => {
    await api.root('POST', '/ruche/v1/users/carl', { Grants: [grant] });
    return grantsOf(client);
  };
  expect(await grantsAfter({ Role: 'admin' })).toEqual([{ Role: 'operator', Stack: 'shop', Allow: ['port:443'] }]);
  expect(await grantsAfter({ Role: 'operator' })).toEqual([{ Role: 'operator', Stack: 'shop' }]);
  expect(await grantsAfter({ Role: 'operator', Stack: 'blog' })).toEqual([]);
});

describe.each<[string, (token: string) => RequestOptions | Promise<RequestOptions>]>([
  ['an administrator’s token for one stack', bearer],
  ['a certificate from such a token', certificateLogin],
  ['a dashboard session from such a token', browserLogin],
])('%s', (_name, logIn) => {
  let client: RequestOptions;
  beforeAll(async () => {
    client = await logIn(await newToken('ada', { Stack: 'shop' }));
  });

  test('works in its stack, and an error names its limits', async () => {
    expect((await api.send(client, 'POST', '/containers/shop_web.1/exec', {})).status).toBe(201);
    expect((await api.send(client, 'GET', '/services/blog_web')).status).toBe(404);
    expect((await api.send(client, 'GET', '/ruche/v1/users')).raw).toContain('this token is limited (stack shop)');
  });

  const socketMount = { Mounts: [{ Type: 'bind', Source: '/var/run/docker.sock', Target: '/sock' }] };
  test.each<[string, object]>([
    [CREDENTIALS, { Name: 'wider', TTLSeconds: 60 }],
    [CREDENTIALS, { Name: 'same', TTLSeconds: 6_000, Scope: { Stack: 'shop' } }],
    [`${SESSION}/password`, { CurrentPassword: PASSWORD, Password: `new ${PASSWORD}` }],
    ['/ruche/v1/users/ada', { Password: `new ${PASSWORD}` }],
    ['/services/create', stackService('shop_root', socketMount)],
    ['/ruche/v1/stacks/blog/deploy', {}],
    ['/ruche/v1/images', { Name: 'app', Configs: [''] }],
    ['/ruche/v1/images', { Name: 'app', Stack: 'blog', Configs: [''] }],
    ['/ruche/v1/registries', { Registry: 'example.com', Stack: 'shop', Helper: 'ecr-login' }],
    ['/build', {}],
    ['/ruche/backup', {}],
  ])('is denied POST %s %j', async (path, body) => {
    expect((await api.send(client, 'POST', path, body)).status).toBe(403);
  });

  test('cannot deploy a service that mounts the API socket', async () => {
    const body = { Services: [{ Spec: stackService('shop_root', socketMount) }] };
    const response = await api.send(client, 'POST', '/ruche/v1/stacks/shop/deploy', body);
    expect(response).toMatchObject({ status: 403, raw: expect.stringContaining('bind:/var/run/docker.sock') });
  });

  test('cannot start a privileged exec that its own user has created', async () => {
    const { Id } = (await api.send(admin, 'POST', '/containers/shop_web.1/exec', { Privileged: true })).body;
    expect((await api.send(client, 'POST', `/exec/${Id}/start`, {})).status).toBe(403);
  });

  test('neither sees nor revokes the other credentials of its user', async () => {
    const idOf = async (options: RequestOptions) => (await api.send(options, 'GET', SESSION)).body.Credential.ID;
    const listed = (await api.send(client, 'GET', CREDENTIALS)).body;
    expect(listed).toMatchObject([{ ID: await idOf(client), Scope: { Stack: 'shop' } }]);
    expect((await api.send(client, 'DELETE', `${CREDENTIALS}/${await idOf(admin)}`)).status).toBe(404);
  });
});

test('an administrator’s read-only token is denied every route that a viewer is denied', async () => {
  const [token, viewer] = [
    bearer(await newToken('ada', { ReadOnly: true })),
    await api.user('vic', { Role: 'viewer' }),
  ];
  const changes = api.state.routes.filter(
    ({ verb, resource }) => !['list', 'read', 'logs', 'unknown'].includes(verb) && resource !== 'session',
  );
  expect(changes.length).toBeGreaterThan(50);
  for (const { method, path } of changes) {
    const target = path.replace(/\{[^}]+\}/g, path.includes('/containers/') ? 'shop_web.1' : 'shop_web');
    const statusOf = async (client: RequestOptions) => (await api.send(client, method, target)).status;
    expect([method, path, await statusOf(token)]).toEqual([method, path, await statusOf(viewer)]);
  }
  expect((await api.send(token, 'GET', '/swarm')).raw).not.toContain('SWMTKN');
});

test("a token's logins do not displace those of another token", async () => {
  await api.user('dora', { Role: 'operator' });
  const pipeline = await browserLogin(await newToken('dora', { Stack: 'shop' }));
  const Token = await newToken('dora', { ReadOnly: true });
  for (let count = 0; count <= MAX_CREDENTIALS; count++) await api.send({}, 'POST', LOGIN, { Token });
  expect((await api.send(pipeline, 'GET', '/services')).status).toBe(200);
});

describe('the advice for a missing privilege', () => {
  const published = { ...stackService('shop_site'), EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] } };
  async function refusalFor(Name: string, Allow: string[]): Promise<string> {
    await api.user(Name, { Role: 'operator', Stack: 'shop', Allow });
    const token = bearer(await newToken(Name, { Stack: 'shop', Allow: ['port:443'] }));
    return (await api.send(token, 'POST', '/services/create', published)).body.message;
  }

  test('keeps the privileges that the user has beyond the token', async () => {
    expect(await refusalFor('carla', ['port:443', 'images'])).toContain(
      'ruche user grant carla --role operator --stack shop --allow port:443 --allow images --allow port:80;',
    );
  });

  test('has no command if only the token lacks it', async () => {
    expect(await refusalFor('dana', ['port'])).toMatch(/you lack \(port:80\); this token is limited/);
  });
});
