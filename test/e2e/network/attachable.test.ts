// Standalone containers of the embedded engine in a swarm. The tests build on each other.
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster } from '../../support/cluster.ts';
import { waitFor } from '../../support/command.ts';
import { cliOf, SERVE_HTTP } from '../../support/local-networks.ts';
import { capturePackets } from '../../support/packet-capture.ts';
import { waitForReplicas } from '../../support/services.ts';

const WORKER_ADDRESS = '198.51.100.2';

let cluster: Cluster;
let task: string;
const manager = cliOf(() => cluster.manager);
const worker = cliOf(() => cluster.node('node2'));

beforeAll(async () => {
  cluster = await Cluster.start({ workers: 1, isolateNetworks: true });
  await manager.docker('network create insecure --driver overlay --attachable --subnet 10.81.0.0/24');
  await manager.docker('network create secure --opt encrypted --driver overlay --attachable');
  const flags = '--network secure --network insecure --constraint node.hostname==node1 --hostname task -p 8000:8080';
  await manager.docker(`service create --detach --no-resolve-image --name web ${flags} busybox`, ...SERVE_HTTP);
  await waitForReplicas(cluster.manager, 'web');
  task = await manager.docker('ps -q');
  await waitFor('the service responds', async () => (await manager.fetchIn(task, 'web:8080')) === 'task');
});
afterAll(() => cluster?.dispose());

test('a container on a worker reaches a service, and only the plain network can be captured, as in the talks', async () => {
  const captureUntil = await capturePackets(cluster.bridgeNsenterArgs, 'p1');
  for (const network of ['secure', 'insecure'])
    expect(await worker.docker(`run --rm --net ${network} busybox wget -qO- web:8080/?through-${network}`)).toBe(
      'task',
    );
  expect(await captureUntil('GET /?through-insecure')).not.toContain('through-secure');
});

test('tasks resolve a container, which keeps its address and its published port across a daemon crash', async () => {
  await worker.serve('box', '--network insecure --ip 10.81.0.200 --network-alias tool -p 8001:8080');
  await cluster.node('node2').kill();
  await cluster.node('node2').launch();
  await worker.docker('run --rm busybox true');
  for (const url of ['box:8080', 'tool:8080', '10.81.0.200:8080', `${WORKER_ADDRESS}:8001`])
    await expect.poll(() => manager.fetchIn(task, url), { message: url }).toBe('box');
  expect(await worker.docker('network inspect insecure --format', '{{json .Containers}}')).toContain('10.81.0.200/24');
  await worker.docker('restart box');
  await expect.poll(() => manager.fetchIn(task, 'tool:8080')).toBe('box');
});

test('joining an overlay network keeps the default route, the local names and the published ports', async () => {
  await worker.docker('network create --subnet 10.82.0.0/24 zone');
  await worker.serve('app', '--network zone --network-alias near -p 8002:8080');
  await worker.docker('network connect insecure app');
  expect(await worker.docker('exec app ip route')).toContain('default via 10.82.0.1');
  expect(await worker.fetchIn('app', 'near:8080')).toBe('app');
  for (const url of ['web:8080', `${WORKER_ADDRESS}:8000`])
    await expect.poll(() => worker.fetchIn('app', url), { message: url }).toBe('task');
  for (const url of ['app:8080', `${WORKER_ADDRESS}:8002`])
    await expect.poll(() => manager.fetchIn(task, url), { message: url }).toBe('app');
});

test('a container that is only on IPv6-only networks has DNS and its published port', async () => {
  const create = 'network create --driver overlay --attachable --ipv6 --ipv4=false';
  await manager.docker(`${create} --subnet fd52::/64 six`);
  await manager.docker(`${create} --subnet fd53::/64 --internal closed`);
  await worker.serve('sixer', '--network closed --network six -p 8003:8080');
  await worker.docker('exec sixer httpd -h /tmp -p [::]:8081');
  const lookUpItself = () => worker.docker('exec sixer nslookup -type=aaaa sixer.closed');
  const expectReachable = async () => {
    expect(await lookUpItself()).toContain('Address: fd53::');
    await expect.poll(() => manager.fetchIn(task, `${WORKER_ADDRESS}:8003`)).toBe('sixer');
  };
  await expectReachable();
  for (const network of ['six', 'closed'])
    expect(await manager.docker(`run --rm --network ${network} busybox wget -qO- sixer:8081`)).toBe('sixer');

  await cluster.node('node2').kill();
  await cluster.node('node2').launch();
  await worker.docker('run --rm busybox true');
  await expectReachable();

  await worker.docker('network connect insecure sixer');
  expect(await worker.docker('exec sixer ip route')).toContain('default via 10.81.0.');
  await expectReachable();
  await worker.docker('network disconnect insecure sixer');
  await expectReachable();

  await worker.docker('network disconnect six sixer');
  expect(await worker.docker('exec sixer ip route')).not.toContain('default');
  expect(await lookUpItself()).toContain('Address: fd53::');
  await worker.docker('rm --force sixer');
});

test('rejects the ports, subnets and networks that belong to services', async () => {
  await manager.docker('network create --driver overlay --subnet 10.83.0.0/24 private');
  expect(await worker.errorOf('run --rm --network private busybox true')).toMatch(/not manually attachable/);
  for (const port of ['8000', '127.0.0.1:8000'])
    expect(await worker.errorOf(`run --rm -p ${port}:80 busybox true`)).toMatch(/already in use/);
  expect(await manager.errorOf('network create --subnet 10.83.0.0/16 wide')).toMatch(/10\.83\.0\.0\/24/);
  expect(await worker.errorOf('run --rm --network insecure --mac-address 02:00:00:00:00:01 busybox true')).toMatch(
    /omit --mac-address/,
  );
});

test('releases the address of a container that exits while its daemon is down', async () => {
  await manager.docker('network create --driver overlay --attachable brief');
  await worker.serve('gone', '--network brief');
  expect(await manager.errorOf('network rm brief')).toMatch(/is in use/);
  const pid = Number(await worker.docker('inspect gone --format {{.State.Pid}}'));
  await cluster.node('node2').kill();
  process.kill(pid, 'SIGKILL');
  await cluster.node('node2').launch();
  await expect.poll(() => manager.errorOf('network rm brief')).toBe('');
});

test('leaving the swarm disconnects overlay networks and keeps local ones', async () => {
  await worker.docker('swarm leave');
  expect(await worker.docker('ps --filter name=app --format {{.Networks}}')).toBe('zone');
  expect(await manager.fetchIn(task, `${WORKER_ADDRESS}:8002`)).toBe('app');
  expect(await worker.docker('run --rm --network zone busybox wget -qO- near:8080')).toBe('app');
});
