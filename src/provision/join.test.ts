import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import type { Node } from '../model/index.ts';
import { execOutput } from '../os/index.ts';
import { chooseAddress, defaultNewManagers, verifyIdentity } from './join.ts';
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

/** SSH arrives at the public address of this machine, which is also on the private network 10.0.0.0/24. */
function machineOnTwoNetworks(): Machine {
  const ip = `ip() {
    case "$*" in
      'route get 10.0.0.'*) echo "$3 dev eth1 src 10.0.0.4 uid 0" ;;
      '-o address show dev eth0') echo '2: eth0 inet 203.0.113.4/24' ;;
      *) return 2 ;;
    esac
  }`;
  const connection = '198.51.100.1 50000 203.0.113.4 22';
  const run = (script: string) => execOutput('sh', ['-ec', `${ip}\n${script}`, 'sh', connection]);
  return { run } as unknown as Machine;
}

test.each([
  ['its SSH address in a new cluster', undefined, undefined, '203.0.113.4'],
  ['the address from which it reaches a manager', undefined, '10.0.0.1', '10.0.0.4'],
  ['its SSH address if it has no route to the manager', undefined, '172.16.0.1', '203.0.113.4'],
  ['the interface that the user has named', 'eth0', '10.0.0.1', '203.0.113.4'],
])('a machine advertises %s', async (_, advertise, managerAddress, expected) => {
  expect(await chooseAddress(machineOnTwoNetworks(), advertise, managerAddress)).toBe(expected);
});
