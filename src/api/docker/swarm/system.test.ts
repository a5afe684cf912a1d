import { expect, test } from 'vitest';
import { clusterObject } from '../../../../test/support/store/fixtures.ts';
import { evictionPauseWarnings } from '../../../status/eviction-pause.ts';
import { Store } from '../../../store/index.ts';
import type { Exchange } from '../../http/exchange.ts';
import type { ApiPorts } from '../../ports.ts';
import { systemRoutes } from './system.ts';

/** Returns the `GET /info` body from a manager that has the given leader. */
async function swarmInfo(leader: string | undefined): Promise<unknown> {
  const manager = { view: () => new Store(), leader: () => leader, storeNow: () => 0 };
  const membership = { kind: 'active', role: 'manager', nodeId: 'a', nodeAddr: '192.0.2.1', remoteManagers: [] };
  const swarm = { membership: () => membership, manager: () => manager };
  const ports = { engineInfo: { info: async () => ({ Name: 'hive' }) }, swarm } as unknown as ApiPorts; // Stubs only the ports that the route uses.
  const response = await systemRoutes(ports)
    .find(({ path }) => path === '/info')
    ?.handle({ apiMinor: 51 } as Exchange);
  return response?.kind === 'json' ? response.body : expect.unreachable('expected a JSON response');
}

test('reports an error and the last known state when there is no leader', async () => {
  const text = expect.stringMatching(/^rpc error: code = Unknown desc = The swarm does not have a leader\. /);
  expect(await swarmInfo(undefined)).toMatchObject({ Swarm: { ControlAvailable: true, Nodes: 0, Error: text } });
  expect(await swarmInfo('b')).toMatchObject({ Swarm: { ControlAvailable: true, Error: '' } });
});

test('warns for as long as eviction is paused and a node has not returned', () => {
  const [ready, down] = [{ Status: { State: 'ready' } }, { Status: { State: 'down' } }] as const;
  const cluster = clusterObject();
  const Internal = { ...cluster.Internal, EvictionPause: { Since: 1_000, Until: 31_000, Lost: 4, Total: 9 } };
  expect(evictionPauseWarnings({ ...cluster, Internal }, [ready, down], 2_500)).toEqual([
    '4 of 9 nodes went down at the same time. Their tasks will be replaced in 29 s unless the nodes recover.',
  ]);
  expect(evictionPauseWarnings({ ...cluster, Internal }, [down], 31_000)).toEqual([]);
  expect(evictionPauseWarnings({ ...cluster, Internal }, [ready], 2_500)).toEqual([]);
  expect(evictionPauseWarnings(cluster, [down], 2_500)).toEqual([]);
});

test.each([
  ['inactive', 'inactive', false],
  ['pending', 'pending', false],
  ['error', 'error', false],
  ['locked', 'locked', false],
  ['active/worker', 'active', false],
  ['active/manager', 'active', true],
])('reports the swarm state in the ping header: %s', async (Swarm, kind, isManager) => {
  // Stubs only the ports that the route uses.
  const ports = { swarm: { membership: () => ({ kind }), manager: () => (isManager ? {} : undefined) } } as ApiPorts;
  const responses = await Promise.all(
    systemRoutes(ports)
      .filter(({ path }) => path === '/_ping')
      .map(({ handle }) => handle({} as Exchange)),
  );
  expect(responses).toMatchObject([
    { text: 'OK', headers: { Swarm } },
    { text: '', headers: { Swarm } },
  ]);
});
