import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../test/support/access.ts';
import { routeLabels } from '../../test/support/ingress/records.ts';

let api: AccessApi;
beforeAll(async () => {
  api = await startAccessApi();
  await api.root('POST', '/services/create', routed('blog_site', 'blog.test'));
});
afterAll(() => api.stop());

function routed(name: string, host: string, options: Record<string, string> = {}) {
  const spec = stackService(name);
  return {
    ...spec,
    Labels: { ...spec.Labels, ...routeLabels({ host, port: 80, ...options }) },
    Mode: { Replicated: { Replicas: 0 } },
  };
}

test('an operator needs a privilege for each host name, and sees only the routes of its own stacks', async () => {
  const operator = await api.user('olivia', { Role: 'operator', Stack: 'shop', Allow: ['host:*.shop.test'] });
  const create = (host: string) => api.send(operator, 'POST', '/services/create', routed('shop_site', host));
  expect(await create('www.shop.test,bank.test')).toMatchObject({
    status: 403,
    raw: expect.stringContaining('(host:bank.test)'),
  });
  expect(await create('www.shop.test')).toMatchObject({
    status: 201,
    raw: expect.stringContaining('ruche ingress enable'),
  });
  for (const path of ['/ruche/v1/ingress', '/ruche/v1/status']) {
    const { raw } = await api.send(operator, 'GET', path);
    expect(raw).toContain('www.shop.test');
    expect(raw).not.toContain('blog.test');
  }
});

test('a route uses the secret of another stack only with a privilege, and keeps it from being removed', async () => {
  const operator = await api.user('oscar', { Role: 'operator', Stack: 'wiki', Allow: ['host:wiki.test'] });
  const create = (secret: string) =>
    api.send(operator, 'POST', '/services/create', routed('wiki_site', 'wiki.test', { tls: `secret:${secret}` }));
  for (const stack of ['blog', 'wiki']) {
    const Labels = { 'com.docker.stack.namespace': stack };
    await api.root('POST', '/secrets/create', { Name: `${stack}_tls`, Labels, Data: btoa('junk') });
  }
  for (const name of ['blog_tls', 'BLOG_TLS', 'missing'])
    expect(await create(name)).toMatchObject({ status: 403, raw: expect.stringContaining(`(secret:${name})`) });
  expect((await create('wiki_tls')).status).toBe(201);
  expect((await api.send(operator, 'DELETE', '/secrets/wiki_tls')).raw).toContain('a route of service wiki_site');
  expect((await api.send(operator, 'POST', '/ruche/v1/ingress/certificates/wiki.test/renew')).status).toBe(403);
});

test('rejects a certificate that cannot work, and warns about one that the user may not expect', async () => {
  const admin = await api.user('ada', { Role: 'admin' });
  const create = async (...route: Parameters<typeof routed>) =>
    (await api.send(admin, 'POST', '/services/create', routed(...route))).raw;
  expect(await create('news_a', '*.news.com', { tls: 'acme' })).toContain('cannot validate the wildcard *.news.com');
  expect(await create('news_a', 'news.com', { tls: 'secret:missing' })).toContain('missing, which does not exist');
  expect(await create('news_a', 'news.com', { path: '/.well-known/acme-challenge' })).toContain('the ingress responds');
  expect(await create('news_a', '*.news.com')).toContain('*.news.com gets a certificate from the internal CA');
  expect(await create('news_b', 'news.com', { tls: 'acme' })).not.toContain('certificate');
  expect(await create('news_c', 'news.com', { path: '/c', tls: 'internal' })).toContain(
    'acme is used instead of internal',
  );
});

test("a redirect or a password file cannot use another stack's host name or secret", async () => {
  const operator = await api.user('otto', {
    Role: 'operator',
    Stack: 'docs',
    Allow: ['host:docs.test', 'host:www.docs.test', 'host:blog.test'],
  });
  const create = (options: Record<string, string>) =>
    api.send(operator, 'POST', '/services/create', routed('docs_site', 'docs.test', options));
  for (const [Name, text] of Object.entries({ blog_users: 'marker', docs_junk: 'marker', docs_users: 'ann:marker' })) {
    const Labels = { 'com.docker.stack.namespace': Name.split('_')[0] };
    await api.root('POST', '/secrets/create', { Name, Labels, Data: btoa(text) });
  }
  const refused = [
    ['redirect-from', 'bank.test', '(host:bank.test)'],
    ['redirect-from', 'blog.test', 'belongs to another stack'],
    ['redirect-from', 'docs.test', 'docs.test'],
    ['redirect-from', '*.docs.test', 'without wildcards'],
    ['redirect-from', 'www.docs.test }', 'host names without wildcards'],
    ['basic-auth', 'secret:blog_users', '(secret:blog_users)'],
    ['basic-auth', 'secret:docs_junk', 'line 1 must be USER:PASSWORD'],
    ['basic-auth', 'docs_users', 'secret:NAME'],
    ['strip-path', 'true', 'has no path to remove'],
  ] as const;
  for (const [option, value, message] of refused) {
    const { status, raw } = await create({ [option]: value });
    expect(status, value).toBeGreaterThanOrEqual(400);
    expect(raw).toContain(message);
  }
  expect((await create({ 'redirect-from': 'www.docs.test', 'basic-auth': 'secret:docs_users' })).status).toBe(201);
  expect((await api.send(operator, 'DELETE', '/secrets/docs_users')).raw).toContain('a route of service docs_site');
  expect((await api.send(operator, 'POST', '/ruche/v1/ingress/acme', { DNSProvider: null })).status).toBe(403);

  const admin = await api.user('alan', { Role: 'admin' });
  const claim = async (host: string, options = {}) =>
    (await api.send(admin, 'POST', '/services/create', routed('blog_other', host, options))).raw;
  expect(await claim('www.docs.test')).toContain('belongs to another stack');
  expect(await claim('*.blog.test', { 'redirect-from': 'old.test' })).toContain('cannot lead to the wildcard');
});
