import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test } from 'vitest';
import { checkSocketDestroy } from '../../../src/diagnostics/network/socket-destroy.ts';
import type { NetworkId, ServiceId } from '../../../src/model/index.ts';
import { ConnectionResetter, sandboxName, stripPrefixLength } from '../../../src/network/index.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { addressesEndingIn, plannedNetwork, plannedNetworks, taskAddresses } from '../../support/planned-network.ts';
import { nodeAddress, PlannedNodes } from '../../support/planned-nodes.ts';

const OVERLAY = { id: 'overlaynetworkofthecluste' as NetworkId, subnets: ['10.77.1.0/24', 'fd77:1::/64'] };
const INGRESS = { id: 'ingressnetworkofthecluste' as NetworkId, subnets: ['10.78.0.0/24'] };

/** The VIP that ends in 20N and the ports 808N and 809N lead to the task of host N, unless `replacement` takes them all. */
function desired(host: number, cluster: PlannedNodes, replacement?: number) {
  const pool = (subnets: readonly string[], backend: number) =>
    ({ backends: [taskAddresses(subnets, replacement ?? backend)], balance: 'round-robin' }) as const;
  const services = [1, 2, 3].map((backend) => ({
    id: `service${backend}` as ServiceId,
    vips: addressesEndingIn(OVERLAY.subnets, 200 + backend),
    ...pool(OVERLAY.subnets, backend),
  }));
  const published = [2, 3].flatMap((backend) => {
    const port = { protocol: 'tcp', target: 80, ...pool(INGRESS.subnets, backend) } as const;
    return [
      { ...port, published: 8080 + backend, preservesClientIp: true },
      { ...port, published: 8090 + backend, preservesClientIp: false },
    ];
  });
  return plannedNetworks(cluster, host, [
    plannedNetwork(cluster, host, { ...INGRESS, vxlanId: 4096, published }),
    plannedNetwork(cluster, host, { ...OVERLAY, vxlanId: 4097, services, interface: 1, providesDefaultRoute: false }),
  ]);
}

const nodes = new PlannedNodes(desired);
const warnings: unknown[] = [];
const resetter = new ConnectionResetter({
  owner: nodes.owner(1),
  run: (command, input) => succeed('nsenter', [`--net=/run/netns/${nodes.hostNamespace(1)}`, ...command], { input }),
  hasNamespace: (name) => existsSync(`/run/netns/${name}`),
  log: { warn: (fields) => void warnings.push(fields) },
});
/** The task of host 3 as host 1 sees it, after more unused addresses than fit into one filter. */
const targets = desired(1, nodes).networks.map((network) => {
  const unused = Array.from({ length: 250 }, (_, index) => `10.79.0.${index}`);
  return { network, addresses: [...unused, ...taskAddresses(network.subnets, 3).map(stripPrefixLength)] };
});

const resetBalanced = async () => (await Promise.all(targets.map((each) => resetter.resetBalanced(each)))).flat();
const resetDirect = async () => (await Promise.all(targets.map((each) => resetter.resetDirect(each)))).flat();
const cutOff = () => succeed('ip', ['-n', nodes.bridgeNamespace, 'link', 'set', 'p3', 'down']);
const heal = () => succeed('ip', ['-n', nodes.bridgeNamespace, 'link', 'set', 'p3', 'up']);
const socketsOf = async (host: number, state: string) =>
  (await nodes.inTask(host, 'ss', '-Htn', 'state', state)).stdout;

/** Opens a connection to `ADDRESS/PORT` that waits for a response. The server responds only after `request`. */
async function connect(namespace: string, address: string) {
  const script = 'exec 3<> /dev/tcp/$0 4<&0 || exit; echo connected; head -n 1 <&4 >&3 & head -n 1 <&3 2>&1';
  const child = spawn('nsenter', [`--net=/run/netns/${namespace}`, 'bash', '-c', script, address]);
  onTestFinished(() => void child.stdin.end());
  let output = '';
  child.stdout.on('data', (chunk) => {
    output += chunk;
  });
  await waitFor(`${address} accepts the connection`, async () => output !== '');
  const outcome = () => waitFor(`the connection to ${address} ends`, async () => /\n(.+)\n/.exec(output)?.[1]);
  const request = () => {
    child.stdin.write('x\n');
    return outcome();
  };
  return { outcome, request };
}

const connectBalanced = (host: number) => [
  connect(nodes.namespace(1), `10.77.1.20${host}/80`),
  connect(nodes.namespace(1), `fd77:1::20${host}/80`),
  connect(nodes.namespace(1), `${nodeAddress(1)}/808${host}`),
  connect(nodes.bridgeNamespace, `${nodeAddress(1)}/808${host}`),
  connect(nodes.bridgeNamespace, `${nodeAddress(1)}/809${host}`),
  connect(nodes.hostNamespace(1), `127.0.0.1/808${host}`),
  connect(nodes.hostNamespace(1), `10.78.0.1${host}/80`),
];
const connectDirectly = (host: number) =>
  ['10.77.1.1', '::ffff:10.77.1.1', 'fd77:1::1'].map((prefix) => connect(nodes.namespace(1), `${prefix}${host}/80`));

beforeAll(async () => {
  await nodes.start();
  await nodes.serve();
});
afterEach(async () => {
  await heal();
  await nodes.inTask(3, 'ss', '--kill', '--tcp');
  expect(warnings.splice(0)).toEqual([]);
});
afterAll(() => nodes.dispose());

test('resets silent connections to an unreachable task on every path, and keeps those to other tasks', async () => {
  const lost = await Promise.all([...connectBalanced(3), ...connectDirectly(3)]);
  const kept = await Promise.all([...connectBalanced(2), ...connectDirectly(2)]);
  await cutOff();
  expect([...(await resetBalanced()), ...(await resetDirect())]).toHaveLength(lost.length);
  for (const client of lost) expect(await client.outcome()).toMatch(/reset by peer|connection abort/);
  for (const client of kept) expect(await client.request()).toMatch(/^task2 /);
});

test('resets the clients and servers of a node that returns', async () => {
  const addresses = ['10.77.1.201/80', '10.77.1.11/80', 'fd77:1::201/80'];
  const clients = await Promise.all(addresses.map((address) => connect(nodes.namespace(3), address)));
  await Promise.all(connectDirectly(3));
  await connect(nodes.namespace(1), '10.77.1.203/80');
  await cutOff();
  const closed = [...(await resetDirect()), ...(await resetBalanced())];
  await heal();
  expect((await socketsOf(3, 'established')).trim().split('\n')).toHaveLength(7);
  await resetter.resetRemoteEnds(closed);
  for (const client of clients) expect(await client.outcome()).toContain('reset by peer');
  expect(await socketsOf(3, 'established')).toBe('');
});

test('resets the balanced connections to a reachable task without its direct ones', async () => {
  const balanced = await Promise.all(connectBalanced(3));
  const direct = await Promise.all(connectDirectly(3));
  await resetter.resetRemoteEnds(await resetBalanced());
  for (const client of balanced) expect(await client.outcome()).toMatch(/reset by peer|connection abort/);
  for (const client of direct) expect(await client.request()).toMatch(/^task3 /);
});

test('moves an attempt to connect to another backend', async () => {
  await cutOff();
  const connecting = connect(nodes.namespace(1), '10.77.1.203/80');
  await waitFor('the client is connecting', async () => (await socketsOf(1, 'syn-sent')) !== '');
  await nodes.apply(1, desired(1, nodes, 2));
  await resetBalanced();
  expect(await (await connecting).request()).toMatch(/^task2 /);
  await nodes.apply(1);
});

test.each([
  [OVERLAY.id, '10.77.1.2'],
  [INGRESS.id, '10.78.0.2'],
])('a node responds to probes on %s while it can track no new connection', async (id, address) => {
  const nft = (command: string) => succeed('ip', ['netns', 'exec', sandboxName(nodes.owner(2), id), 'nft', command]);
  const chains = ['input', 'output'].map(
    (hook) => `chain ${hook} { type filter hook ${hook} priority 0; ct state new,invalid drop; };`,
  );
  await nft(`table ip full { ${chains.join(' ')} }`);
  const probe = await nodes.onHost(1, 'socat', '-u', '/dev/null', `TCP:${address}:9,bind=169.254.255.53`);
  await nft('delete table ip full');
  expect(probe.stderr).toContain('Connection refused');
});

test('the doctor finds that this kernel can close sockets', async () => {
  expect(await checkSocketDestroy()).toMatchObject({ state: 'ok' });
});
