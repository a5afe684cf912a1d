import { expect, test } from 'vitest';
import { Store } from '../../store/index.ts';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { infoRoutes } from './system.ts';

/** What `GET /info` says of the swarm on a manager that knows this leader. */
async function swarmInfo(leader: string | undefined): Promise<unknown> {
  const manager = { view: () => new Store(), leader: () => leader, storeNow: () => 0 };
  const membership = { kind: 'active', role: 'manager', nodeId: 'a', nodeAddr: '192.0.2.1', remoteManagers: [] };
  const swarm = { membership: () => membership, manager: () => manager };
  const ports = { engineInfo: { info: async () => ({ Name: 'hive' }) }, swarm } as unknown as ApiPorts; // what it asks
  const answer = await infoRoutes(ports)[0]?.handle({ apiMinor: 51 } as Exchange);
  return answer?.kind === 'json' ? answer.body : expect.unreachable('no document');
}

test('a manager without a leader says so, and what it knows', async () => {
  const text = expect.stringMatching(/^rpc error: code = Unknown desc = The swarm does not have a leader\. /);
  expect(await swarmInfo(undefined)).toMatchObject({ Swarm: { ControlAvailable: true, Nodes: 0, Error: text } });
  expect(await swarmInfo('b')).toMatchObject({ Swarm: { ControlAvailable: true, Error: '' } });
});
