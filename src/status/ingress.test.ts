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
