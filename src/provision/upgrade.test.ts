import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { serveJson } from '../../test/support/json-server.ts';
import type { Node } from '../model/index.ts';
import type { Machine } from './machine.ts';
import { requireUpgradePath, resumeMembership, upgradeOrder } from './upgrade.ts';

const node = (ID: string, Role: string, State: string, Leader = false) =>
  ({ ID, Spec: { Role }, Status: { State }, ManagerStatus: { Leader, Reachability: 'reachable' } }) as Node;

test('upgrades followers, the leader and then workers, starting with the unhealthy ones', () => {
  const nodes = [
    node('a', 'worker', 'ready'),
    node('b', 'worker', 'down'),
    node('c', 'manager', 'ready', true),
    node('d', 'manager', 'ready'),
    node('e', 'manager', 'down'),
  ];
  expect(upgradeOrder(nodes)).toEqual(nodes.toReversed());
});

const withRole = (Role: string) => ({ ID: 'a', Spec: { Role } }) as Node;

test.each([
  { earlier: 'manager', status: 200, now: 'manager', outcome: 'it is being unlocked' },
  { earlier: 'manager', status: 200, now: 'worker', outcome: 'a is a worker' },
  { earlier: 'manager', status: 404, now: 'removed', outcome: 'a has been removed' },
  { earlier: 'manager', status: 500, now: 'unknown', outcome: 'it is being unlocked' },
  { earlier: 'worker', status: 500, now: 'unknown', outcome: 'a is a worker' },
])('only a manager gets the unlock key: $earlier, and now $now', async ({ earlier, status, now, outcome }) => {
  const socket = join(tmpdir(), `ruche-upgrade-${randomUUID()}.sock`);
  await using cluster = createServer((_request, response) => {
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(withRole(now)));
  });
  await once(cluster.listen(socket), 'listening');
  const sent: unknown[] = [];
  const machine = {
    membership: async () => ({ LocalNodeState: 'locked' }),
    call: async (_path: string, body: unknown) => sent.push(body),
    error: (reason: string) => new Error(reason),
  } as unknown as Machine;
  expect(await resumeMembership(socket, machine, withRole(earlier), 'key').catch(String)).toContain(outcome);
  expect(sent).toEqual(outcome === 'it is being unlocked' ? [{ UnlockKey: 'key' }] : []);
});

test.each([
  { level: 5, version: '0.8.0', outcome: 'First upgrade all nodes with the ruche command of version 0.7' },
  { level: 4, version: '0.8.0-dev', outcome: 'Nothing was changed' },
  { level: 5, version: '0.7.1', outcome: 'undefined' },
  { level: 6, version: '0.8.0', outcome: 'undefined' },
])('an upgrade skips no release: from level $level to $version', async ({ level, version, outcome }) => {
  const socket = await serveJson(() => ({ FeatureLevel: level }));
  expect(await requireUpgradePath(socket, version).then(String, String)).toContain(outcome);
});
