import { expect, test } from 'vitest';
import type { Exchange } from '../http/exchange.ts';
import type { ApiPorts } from '../ports.ts';
import { pingRoutes } from './ping.ts';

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
  const answers = await Promise.all(pingRoutes(ports).map(({ handle }) => handle({} as Exchange)));
  expect(answers).toMatchObject([
    { text: 'OK', headers: { Swarm } },
    { text: '', headers: { Swarm } },
  ]);
});
