import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../../test/support/store/fixtures.ts';
import type { Node } from '../../../model/index.ts';
import { findPortConflicts, statusWithPortConflicts, withPortConflicts } from './port-conflicts.ts';

/** Creates three nodes and a service with published ports. Both of its tasks are on the first node. */
function setup() {
  const store = cluster({
    nodes: [{ hostname: 'a' }, { hostname: 'b' }, { hostname: 'c' }],
    service: {},
    tasks: [
      { node: 'node1', state: 'running' },
      { node: 'node1', state: 'starting' },
    ],
  });
  const service = store.get('service', 'service1');
  if (service === undefined) throw new Error('no service');
  const Ports = [
    { PublishedPort: 22, TargetPort: 22 },
    { PublishedPort: 53, TargetPort: 53, Protocol: 'udp' },
    { PublishedPort: 80, TargetPort: 80, PublishMode: 'host' },
  ] as const;
  write(store, [put('service', { ...service, Endpoint: { Ports } })]);
  const reportConflicts = (
    id: string,
    ConflictingPorts: readonly string[],
    State: Node['Status']['State'] = 'ready',
  ) => {
    const node = store.get('node', id);
    if (node === undefined) throw new Error('no such node');
    const Description = { ...node.Description, Internal: { ConflictingPorts } };
    write(store, [put('node', { ...node, Description, Status: { State } })]);
    return statusWithPortConflicts({ ...node, Description, Status: { State } }).Message;
  };
  /** Returns the error field of each task, in order. */
  const taskErrors = () =>
    [...store.list('task')].map((task) => withPortConflicts(store, task, findPortConflicts(store)).Status.Err);
  return { reportConflicts, taskErrors };
}

test('reports port conflicts on a running task for as long as nodes report them', () => {
  const { reportConflicts, taskErrors } = setup();
  expect(taskErrors()).toEqual([undefined, undefined]);
  expect(reportConflicts('node2', ['tcp/22', 'tcp/80'])).toContain('tcp/22, tcp/80');
  expect(taskErrors()).toEqual(['port 22/tcp is taken on b: a host process is listening on it', undefined]);
  reportConflicts('node3', ['tcp/22', 'udp/53']);
  expect(taskErrors()[0]).toBe(
    'port 22/tcp is taken on b and 1 more: a host process is listening on it; port 53/udp is taken on c: a host process is listening on it',
  );
  expect(reportConflicts('node3', ['udp/53'], 'down')).toBeUndefined();
  expect(reportConflicts('node2', [])).toBeUndefined();
  expect(taskErrors()).toEqual([undefined, undefined]);
});
