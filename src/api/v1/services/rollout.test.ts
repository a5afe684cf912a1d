import { expect, onTestFinished, test, vi } from 'vitest';
import { stackService, startAccessApi } from '../../../../test/support/access.ts';

test('the status of a rollout counts a failed task that has been replaced', async () => {
  const api = await startAccessApi();
  onTestFinished(() => api.stop());
  await api.root('POST', '/services/create', stackService('blog_db', { Image: `busybox@sha256:${'a'.repeat(64)}` }));
  const manager = api.swarm.manager() ?? expect.unreachable();
  const [service = expect.unreachable()] = manager.view().byName('service', 'blog_db');
  await vi.waitFor(() => expect([...manager.view().tasksOfService(service.ID)]).toHaveLength(1), { timeout: 30_000 });

  await manager.update((view, now) => {
    const [task = expect.unreachable()] = view.tasksOfService(service.ID);
    const Status = { ...task.Status, State: 'failed' } as const;
    const object = {
      ...task,
      Status,
      DesiredState: 'shutdown',
      Internal: { ...task.Internal, AppliedAt: now },
    } as const;
    return { preconditions: [], changes: [{ kind: 'put', table: 'task', object }] };
  }, new AbortController().signal);
  expect((await api.root('GET', '/ruche/v1/services/blog_db/rollout')).Current).toMatchObject({ Failures: 1 });
});
