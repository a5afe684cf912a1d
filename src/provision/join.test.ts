import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Node } from '../model/index.ts';
import { defaultNewManagers, verifyIdentity } from './join.ts';
import type { Machine } from './machine.ts';

const machineWith = (Manager: string) =>
  ({
    target: 'new',
    call: async () => ({ JoinTokens: { Manager } }),
    error: (reason: string) => new Error(reason),
  }) as unknown as Machine;

test.each([
  [['manager'], 1, 0],
  [['manager'], 2, 2],
  [['manager'], 5, 2],
  [['manager', 'manager'], 1, 1],
  [['manager', 'worker'], 1, 0],
  [['manager', 'worker'], 2, 2],
  [['manager', 'worker', 'worker'], 2, 0],
  [['manager', 'manager', 'manager'], 2, 0],
])('a cluster of %j that gets %i nodes gets %i more managers', (roles, added, expected) => {
  const nodes = roles.map((Role) => ({ Spec: { Role } }) as Node);
  expect(defaultNewManagers(nodes, added)).toBe(expected);
});

test('a machine cannot become the SSH address of another node by naming its ID', async () => {
  const cluster = join(tmpdir(), `ruche-join-${randomUUID()}`);
  const server = createServer((_request, response) => {
    response.setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify({ JoinTokens: { Manager: 'token' } }));
  });
  onTestFinished(() => void server.close());
  await once(server.listen(cluster), 'listening');
  const labeled = { ID: 'a', Spec: { Role: 'worker', Labels: { 'ruche.ssh': 'old' } } } as unknown as Node;
  await expect(verifyIdentity(cluster, machineWith('token'), labeled)).rejects.toThrow('whose SSH address is old');
  const manager = { ID: 'a', Spec: { Role: 'manager' } } as Node;
  await expect(verifyIdentity(cluster, machineWith('guess'), manager)).rejects.toThrow('claims to be the manager a');
  await expect(verifyIdentity(cluster, machineWith('token'), manager)).resolves.toBeUndefined();
});
