import { expect, test } from 'vitest';
import { cluster, put, write } from '../../../test/support/store/fixtures.ts';
import type { Node } from '../../model/index.ts';
import { keptPorts, withKeptPorts, withOwnPorts } from './port-conflicts.ts';

/** Two tasks of a service that publishes two ports, on the first of three nodes. */
function world() {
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
  const keep = (id: string, KeptPorts: readonly string[], State: Node['Status']['State'] = 'ready') => {
    const node = store.get('node', id);
    if (node === undefined) throw new Error('no such node');
    const Description = { ...node.Description, Internal: { KeptPorts } };
    write(store, [put('node', { ...node, Description, Status: { State } })]);
    return withOwnPorts({ ...node, Description, Status: { State } }).Message;
  };
  /** What its tasks say, in order. */
  const said = () => [...store.list('task')].map((task) => withKeptPorts(store, task, keptPorts(store)).Status.Err);
  return { keep, said };
}

test('a task that runs says which ports of its service nodes leave to their programs, as long as they do', () => {
  const { keep, said } = world();
  expect(said()).toEqual([undefined, undefined]);
  expect(keep('node2', ['tcp/22', 'tcp/80'])).toContain('tcp/22, tcp/80');
  expect(said()).toEqual(['port 22/tcp is taken on b: a program listens there', undefined]);
  keep('node3', ['tcp/22', 'udp/53']);
  expect(said()[0]).toBe(
    'port 22/tcp is taken on b and 1 more: a program listens there; port 53/udp is taken on c: a program listens there',
  );
  expect(keep('node3', ['udp/53'], 'down')).toBeUndefined();
  expect(keep('node2', [])).toBeUndefined();
  expect(said()).toEqual([undefined, undefined]);
});
