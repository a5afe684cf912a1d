import { afterAll, beforeAll, expect, test } from 'vitest';
import { type AccessApi, stackService, startAccessApi } from '../../../test/support/access.ts';
import { routeLabels } from '../../../test/support/ingress/records.ts';

let api: AccessApi;
beforeAll(async () => {
  api = await startAccessApi();
  await api.root('POST', '/services/create', routed('blog_site', 'blog.test'));
});
afterAll(() => api.stop());

function routed(name: string, host: string) {
  const spec = stackService(name);
  return {
    ...spec,
    Labels: { ...spec.Labels, ...routeLabels({ host, port: 80 }) },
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
