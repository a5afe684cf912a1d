import { expect, test } from 'vitest';
import { clusterObject } from '../../../test/support/store/fixtures.ts';
import { Store } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { brakeWarnings, systemRoutes } from './system.ts';

/** What `GET /info` says of the swarm on a manager that knows this leader. */
async function swarmInfo(leader: string | undefined): Promise<unknown> {
  const manager = { view: () => new Store(), leader: () => leader, storeNow: () => 0 };
  const membership = { kind: 'active', role: 'manager', nodeId: 'a', nodeAddr: '192.0.2.1', remoteManagers: [] };
  const swarm = { membership: () => membership, manager: () => manager };
  const ports = { engineInfo: { info: async () => ({ Name: 'hive' }) }, swarm } as unknown as ApiPorts; // what it asks
  const answer = await systemRoutes(ports)
    .find(({ path }) => path === '/info')
    ?.handle({ apiMinor: 51 } as Exchange);
  return answer?.kind === 'json' ? answer.body : expect.unreachable('no document');
}

test('a manager without a leader says so, and what it knows', async () => {
  const text = expect.stringMatching(/^rpc error: code = Unknown desc = The swarm does not have a leader\. /);
  expect(await swarmInfo(undefined)).toMatchObject({ Swarm: { ControlAvailable: true, Nodes: 0, Error: text } });
  expect(await swarmInfo('b')).toMatchObject({ Swarm: { ControlAvailable: true, Error: '' } });
});

test('as long as tasks are left on nodes that vanished, that is said', () => {
  const cluster = clusterObject();
  const Internal = { ...cluster.Internal, Brake: { Since: 1_000, Until: 31_000, Lost: 4, Of: 9 } };
  expect(brakeWarnings({ ...cluster, Internal }, 2_500)).toEqual([
    'WARNING: 4 of 9 nodes were lost at once: their tasks are replaced in 29 s unless they are back',
  ]);
  expect(brakeWarnings({ ...cluster, Internal }, 31_000)).toEqual([]);
  expect(brakeWarnings(cluster, 2_500)).toEqual([]);
});

test.each([
  ['inactive', 'inactive', false],
  ['pending', 'pending', false],
  ['error', 'error', false],
  ['locked', 'locked', false],
  ['active/worker', 'active', false],
  ['active/manager', 'active', true],
])('a ping says what the node is in its swarm: %s', async (Swarm, kind, isManager) => {
  // What a ping asks of both.
  const ports = { swarm: { membership: () => ({ kind }), manager: () => (isManager ? {} : undefined) } } as ApiPorts;
  const answers = await Promise.all(
    systemRoutes(ports)
      .filter(({ path }) => path === '/_ping')
      .map(({ handle }) => handle({} as Exchange)),
  );
  expect(answers).toMatchObject([
    { text: 'OK', headers: { Swarm } },
    { text: '', headers: { Swarm } },
  ]);
});
