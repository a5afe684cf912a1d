import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Node } from '../model/index.ts';
import { verifyIdentity } from './join.ts';
import type { Machine } from './machine.ts';

const machineWith = (Manager: string) =>
  ({
    target: 'new',
    call: async () => ({ JoinTokens: { Manager } }),
    error: (reason: string) => new Error(reason),
  }) as unknown as Machine;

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
