import { expect, onTestFinished, test } from 'vitest';
import { stackService, startAccessApi } from '../../../../test/support/access.ts';

test('only an operator of its stack can restart a service, and only the version that was authorized', async () => {
  const api = await startAccessApi();
  onTestFinished(() => api.stop());
  // A tag that is still being resolved would block the restart.
  await api.root('POST', '/services/create', stackService('blog_db', { Image: `busybox@sha256:${'a'.repeat(64)}` }));
  const owner = await api.user('bob', { Role: 'operator', Stack: 'blog' });
  const otherOperator = await api.user('olivia', { Role: 'operator', Stack: 'shop' });
  const viewer = await api.user('victor', { Role: 'viewer' });
  const path = '/ruche/v1/services/blog_db';
  const { Version } = JSON.parse((await api.send(owner, 'GET', `${path}/rollout`)).raw);
  const restart = (user: typeof owner) => api.send(user, 'POST', `${path}/restart?version=${Version}`, {});
  expect(await restart(otherOperator)).toMatchObject({ status: 404 });
  expect(await restart(viewer)).toMatchObject({ status: 403 });
  expect(await restart(owner)).toMatchObject({ status: 200, raw: expect.stringContaining('"ServiceName":"blog_db"') });
  expect((await restart(owner)).raw).toContain('out of sequence');
});
