import { expect, onTestFinished, test } from 'vitest';
import { idOf, tlsCluster } from '../../test/support/rpc/tls-cluster.ts';
import { clusterObject, put, serviceObject, taskObject, write } from '../../test/support/store/fixtures.ts';
import { registryLoginCreation } from '../control/index.ts';
import { STACK_LABEL, type TaskId } from '../model/index.ts';
import { Store } from '../store/index.ts';
import { queryRegistryCredentials, serveRegistryCredentials } from './registry-credentials.ts';

test('a worker gets the login for its own task, but none for other tasks or for those that pull nothing', async () => {
  const cluster = await tlsCluster({ m: 'manager', w: 'worker' });
  onTestFinished(() => cluster.close());
  const store = new Store();
  const service = (stack: string, number: number) =>
    put('service', serviceObject({ image: 'ghcr.io/shop/web', spec: { Labels: { [STACK_LABEL]: stack } } }, number));
  write(store, [put('cluster', clusterObject()), service('shop', 1), service('blog', 2)]);
  const built = serviceObject({ image: 'ghcr.io/shop/web', spec: { Labels: { [STACK_LABEL]: 'shop' } } }, 3);
  const Pin = { Source: 'cluster', Images: [{ ID: `sha256:${'1'.repeat(64)}` }] } as const;
  write(store, [put('service', { ...built, Internal: { ...built.Internal, Image: { State: 'pinned', Pin } } })]);
  const ownTask = (id: string) => taskObject(store, { id, service: 'service1', node: idOf('w') });
  const spec = { Registry: 'ghcr.io', Stack: 'shop', Username: 'ada' };
  write(store, [
    ...registryLoginCreation(store, spec, { RegistryAuth: 'secret' }, 0).changes,
    put('task', ownTask('own')),
    put('task', { ...ownTask('stopped'), DesiredState: 'shutdown' }),
    put('task', { ...ownTask('failed'), Status: { ...ownTask('failed').Status, State: 'failed' } }),
    put('task', taskObject(store, { id: 'built', service: 'service3', node: idOf('w') })),
    put('task', taskObject(store, { id: 'elsewhere', service: 'service1', node: idOf('x') })),
    put('task', taskObject(store, { id: 'blog', service: 'service2', node: idOf('w') })),
  ]);
  const manager = cluster.node('m');
  serveRegistryCredentials(manager, () => ({ view: () => store, readBarrier: async () => undefined }));
  await cluster.listen('m', manager);
  const worker = { nodeId: idOf('w'), peers: cluster.node('w'), local: undefined, others: [idOf('m')] };
  const query = (id: string) => queryRegistryCredentials(worker, id as TaskId, new AbortController().signal);
  expect(await query('own')).toEqual({ RegistryAuth: 'secret' });
  for (const id of ['elsewhere', 'blog', 'unknown', 'stopped', 'failed', 'built'])
    expect(await query(id), id).toBeUndefined();
});
