import { randomBytes } from 'node:crypto';
import { readdirSync, statSync, writeFileSync } from 'node:fs';
import { expect, onTestFinished, test } from 'vitest';
import { NetworkKernel } from '../../../src/network/index.ts';
import { batch } from '../../../src/network/plan/commands.ts';
import type { LocalTask } from '../../../src/network/plan/desired-state.ts';
import { ruleLines } from '../../../src/network/plan/rules.ts';
import { taskRules } from '../../../src/network/plan/task-rules.ts';
import { kernelNetlink, type NetlinkRequest } from '../../../src/os/index.ts';
import { describeRequest } from '../../../src/os/syscalls/netlink-requests.ts';
import { succeed } from '../../support/command.ts';

const netlink = kernelNetlink();
const pathOf = (namespace: string) => `/run/netns/${namespace}`;
const runIn = (namespace: string, command: readonly string[], input = '') =>
  succeed('nsenter', [`--net=${pathOf(namespace)}`, ...command], { input });

/** Returns the name for a namespace that is deleted after the test. */
function namespaceName(): string {
  const name = `ruche-nl${randomBytes(4).toString('hex')}`;
  onTestFinished(() => netlink.apply('', [{ object: 'namespace', action: 'delete', name }]));
  return name;
}

async function createNamespace(): Promise<string> {
  const name = namespaceName();
  await netlink.apply('', [{ object: 'namespace', action: 'add', name }]);
  return name;
}

const mac = (n: number) => `02:42:00:00:00:${n.toString(16).padStart(2, '0')}`;
const bridge = (name: string, n = 1): NetlinkRequest => ({
  object: 'link',
  action: 'add',
  link: { name, mtu: 1450, mac: mac(n) },
  kind: { type: 'bridge' },
});
const up = (name: string): NetlinkRequest => ({ object: 'link', action: 'set', link: { name, isUp: true } });
const linkNames = async (namespace: string) =>
  JSON.parse(await runIn(namespace, ['ip', '-j', 'link'])).map(({ ifname }: { ifname: string }) => ifname);

/** Returns every kind of request that is a netlink message. Some links are created in the `other` namespace. */
function everyRequest(other: string): readonly NetlinkRequest[] {
  const vxlan = (name: string, id: number, local: string, namespace?: string): NetlinkRequest => ({
    object: 'link',
    action: 'add',
    link: { name, mtu: 1450, mac: mac(id), ...(namespace !== undefined && { namespace }) },
    kind: { type: 'vxlan', id, port: 4700 + id, sourcePorts: [49_152, 49_407], local },
  });
  const route = { object: 'route', device: 'br0' } as const;
  const address = { object: 'address', device: 'br0' } as const;
  const neighbor = { object: 'neighbor', device: 'br0' } as const;
  const fdb = { object: 'fdb', device: 'vx0' } as const;
  return [
    bridge('br0'),
    vxlan('vx0', 10, '192.0.2.1'),
    vxlan('vx1', 11, '2001:db8::1', other),
    vxlan('vx2', 12, '::'),
    { object: 'link', action: 'set', link: { name: 'vx0', mtu: 1400, master: 'br0', isUp: true } },
    {
      object: 'link',
      action: 'add',
      link: { name: 't1', mtu: 1400, mac: mac(2), master: 'br0', isUp: true },
      kind: { type: 'veth', peer: { name: 'eth0', namespace: other, mtu: 1300, mac: mac(3) } },
    },
    {
      object: 'link',
      action: 'add',
      link: { name: 'lan0', namespace: other, mac: mac(4) },
      kind: { type: 'macvlan', parent: 'vx2', mode: 'vepa' },
    },
    up('br0'),
    up('lo'),
    ...['old1', 'old2', 'old3'].map((name, index) => bridge(name, 20 + index)),
    ...['old1', 'old2'].map((name) => ({ object: 'link', action: 'set', link: { name, group: 1 } }) as const),
    { object: 'link', action: 'delete-group', group: 1 },
    { object: 'link', action: 'delete', name: 'old3' },
    { ...address, action: 'add', address: '10.0.1.2/24' },
    { ...address, action: 'replace', address: '10.0.1.2/24' },
    { ...address, action: 'replace', address: '127.0.0.11/32' },
    { ...address, action: 'replace', address: 'fd00::2/64', isUnique: true },
    ...['10.0.9.9/32', 'fd09::9/128'].flatMap((removed) => [
      { ...address, action: 'replace', address: removed } as const,
      { ...address, action: 'delete', address: removed } as const,
    ]),
    { ...route, action: 'replace', family: 4, to: '169.254.255.1' },
    { ...route, action: 'replace', family: 4, to: 'default', via: '169.254.255.1', isOnLink: true },
    { ...route, action: 'replace', family: 4, to: 'default', via: '10.0.1.1', isOnLink: true, metric: 2048 },
    { ...route, action: 'replace', family: 4, to: '10.0.2.0/24', via: '10.0.1.1', isOnLink: true, table: 'local' },
    { ...route, action: 'add', family: 4, to: 'default', via: '10.0.1.1', table: 7200 },
    { ...route, action: 'replace', family: 6, to: 'default', via: 'fd00::1', isOnLink: true },
    { ...route, action: 'add', family: 6, to: 'fd01::/64', table: 7200 },
    { ...route, action: 'replace', family: 4, to: '10.0.3.0/24', via: '10.0.1.1', isOnLink: true },
    { ...route, action: 'replace', family: 4, to: '10.0.3.0/24', metric: 2048 },
    { ...route, action: 'delete', family: 4, to: '10.0.3.0/24', metric: 2048 },
    { ...route, action: 'replace', family: 6, to: 'fd03::/64', via: 'fd00::1', isOnLink: true },
    { ...route, action: 'delete', family: 6, to: 'fd03::/64' },
    { object: 'rule', action: 'add', from: '10.0.1.2', table: 7200 },
    { object: 'rule', action: 'add', from: 'fd00::2', table: 7200 },
    ...['10.0.1.4', '10.0.1.5', 'fd00::4', 'fd00::5'].map(
      (address) => ({ ...neighbor, action: 'replace', address, mac: mac(5) }) as const,
    ),
    ...['10.0.1.5', 'fd00::5'].map((address) => ({ ...neighbor, action: 'delete', address }) as const),
    ...[6, 7].flatMap((n) => [
      { ...fdb, action: 'replace', mac: mac(n), destination: '192.0.2.2' } as const,
      { ...fdb, action: 'replace', mac: mac(n) } as const,
    ]),
    { ...fdb, action: 'replace', mac: mac(6), destination: '192.0.2.3' },
    { ...fdb, action: 'delete', mac: mac(7), destination: '192.0.2.2' },
    { ...fdb, action: 'delete', mac: mac(7) },
  ];
}

async function applyWithIproute2(namespace: string, request: NetlinkRequest): Promise<void> {
  const program = request.object === 'fdb' ? 'bridge' : 'ip';
  const family = request.object === 'rule' && request.from.includes(':') ? ['-6'] : [];
  await runIn(namespace, [program, ...family, ...describeRequest(request).split(' ')]);
}

/** Lists the objects of a namespace, without the fields that depend on time or on the number of CPUs. */
async function listObjects(namespace: string): Promise<unknown> {
  const queries = [
    'ip -d address',
    'ip -d route show table all',
    'ip -6 rule',
    'ip -4 rule',
    'ip neigh show nud permanent',
  ];
  const script = [...queries.map((query) => query.replace('ip', 'ip -j')), 'bridge -j fdb'].join('\n');
  const lines = (await runIn(namespace, ['sh', '-s'], script)).trim().split('\n');
  const isVolatile = (key: string) => /timer$|^num_[rt]x_queues$|^tentative$/.test(key);
  return lines.map((line) => {
    const entries: readonly object[] = JSON.parse(line, (key, value) => (isVolatile(key) ? undefined : value));
    return entries.map((entry) => JSON.stringify(entry)).sort();
  });
}

test('has the same effects as iproute2', async () => {
  const effectsOf = async (apply: (namespace: string, request: NetlinkRequest) => Promise<void>) => {
    const [namespace, other] = [await createNamespace(), await createNamespace()];
    // Link-local addresses and their routes would appear at unpredictable times.
    for (const name of [namespace, other])
      await netlink.apply(name, [{ object: 'sysctl', name: 'ipv6/conf/default/addr_gen_mode', value: '1' }]);
    for (const request of everyRequest(other)) await apply(namespace, request);
    await apply(other, up('eth0'));
    await Promise.all([netlink.waitUntilUp(namespace, ['br0', 't1']), netlink.waitUntilUp(other, ['eth0'])]);
    return [await listObjects(namespace), await listObjects(other)];
  };
  const expected = await effectsOf(applyWithIproute2);
  expect(JSON.stringify(expected)).toContain('192.0.2.3');
  expect(await effectsOf((namespace, request) => netlink.apply(namespace, [request]))).toEqual(expected);
});

test('names the failed request, and continues after it only if forced', async () => {
  const namespace = await createNamespace();
  const route = { object: 'route', action: 'add', family: 4, to: 'default', via: '10.0.1.1', device: 'br0' } as const;
  await expect(netlink.apply(namespace, [bridge('br0'), up('br0'), route, bridge('br1')])).rejects.toThrow(
    `in namespace ${namespace}: route add default via 10.0.1.1 dev br0: Nexthop has invalid gateway`,
  );
  expect(await linkNames(namespace)).toEqual(['lo', 'br0']);
  await expect(netlink.apply(namespace, [up('missing'), route, bridge('br1')], { isForced: true })).rejects.toThrow(
    'link set dev missing up: no such device',
  );
  await netlink.apply(namespace, [up('missing'), bridge('br2')], { ignoresMissingLinks: true });
  expect(await linkNames(namespace)).toEqual(['lo', 'br0', 'br1', 'br2']);
  await expect(netlink.apply(namespaceName(), [up('lo')])).rejects.toMatchObject({ code: 'ENOENT' });
});

test.each<[NetlinkRequest, string]>([
  [{ object: 'link', action: 'delete', name: 'br0\0x' }, 'not a valid device name'],
  [{ object: 'link', action: 'set', link: { name: 'br0', mac: '02:42' } }, 'not a MAC address'],
  [{ object: 'address', action: 'add', device: 'br0', address: '10.0.1.2/33' }, 'invalid prefix length'],
  [{ object: 'address', action: 'add', device: 'br0', address: '10.0.1.2 dev lo' }, 'not an IP address'],
  [{ object: 'route', action: 'add', family: 4, to: 'default', via: 'fd00::1', device: 'br0' }, 'address family'],
  [{ object: 'sysctl', name: '../ruche-marker', value: '1' }, 'the name is invalid'],
  [{ object: 'namespace', action: 'add', name: '../ruche-marker' }, 'not a valid name'],
  [
    { object: 'link', action: 'add', link: { name: 'lan0' }, kind: { type: 'macvlan', parent: 'br0', mode: 'l2' } },
    'the mode must be one of private, vepa, bridge',
  ],
])('rejects the invalid request %j', async (request, message) => {
  const namespace = await createNamespace();
  await expect(netlink.apply(namespace, [bridge('br0'), request])).rejects.toThrow(message);
  expect(await linkNames(namespace)).toEqual(['lo', 'br0']);
});

test("sets a namespace's sysctls, but keeps chosen values and skips missing names", async () => {
  const namespace = await createNamespace();
  await netlink.apply(namespace, [
    { object: 'sysctl', name: 'ipv4/tcp_fin_timeout', value: '31' },
    { object: 'sysctl', name: 'ipv4/tcp_fin_timeout', value: '32', ifEqualTo: '31' },
    { object: 'sysctl', name: 'ipv4/tcp_fin_timeout', value: '33', ifEqualTo: '3' },
    { object: 'sysctl', name: 'ipv4/conf/missing/forwarding', value: '1' },
  ]);
  expect(await runIn(namespace, ['cat', '/proc/sys/net/ipv4/tcp_fin_timeout'])).toBe('32');
});

test('adds a namespace once, also on the file that a crash has left, and leaks no descriptor', async () => {
  await createNamespace();
  const descriptors = readdirSync('/proc/self/fd').length;
  const name = namespaceName();
  const add = () => netlink.apply('', [{ object: 'namespace', action: 'add', name, hasLoopback: true }]);
  writeFileSync(pathOf(name), '');
  await add();
  const { ino } = statSync(pathOf(name));
  await add();
  expect(statSync(pathOf(name)).ino).toBe(ino);
  expect(readdirSync('/proc/self/fd').length).toBeLessThanOrEqual(descriptors);
  expect(await succeed('ip', ['-n', name, '-o', 'link'])).toContain('lo: <LOOPBACK,UP,LOWER_UP>');
  await succeed('ip', ['netns', 'delete', name]);
});

test('assigns the IDs that iproute2 lists, and skips what is not a namespace', async () => {
  const [host, first, second] = [await createNamespace(), await createNamespace(), await createNamespace()];
  const leftover = namespaceName();
  writeFileSync(pathOf(leftover), '');
  await runIn(host, ['ip', 'netns', 'set', second, '7']);
  const ids = await kernelNetlink(pathOf(host)).assignNamespaceIds([first, second, leftover, namespaceName()]);
  expect(Object.fromEntries(ids)).toEqual({ 0: first, 7: second });
  expect(JSON.parse(await runIn(host, ['ip', '-j', 'netns', 'list-id']))).toContainEqual({ nsid: 0, name: first });
});

test('waits until a link has its carrier', async () => {
  const namespace = await createNamespace();
  const kind = { type: 'veth', peer: { name: 'b' } } as const;
  await netlink.apply(namespace, [{ object: 'link', action: 'add', link: { name: 'a', isUp: true }, kind }]);
  const order: string[] = [];
  const waited = netlink.waitUntilUp(namespace, ['a', 'missing']).then(() => order.push('link is up'));
  await linkNames(namespace);
  order.push('peer is set up');
  await netlink.apply(namespace, [up('b')]);
  await waited;
  expect(order).toEqual(['peer is set up', 'link is up']);
});

test('recovers a sandbox whose creation a crash has interrupted', async () => {
  const [host, sandbox] = [await createNamespace(), namespaceName()];
  writeFileSync(pathOf(sandbox), '');
  const kernel = new NetworkKernel({
    run: (command, input) => runIn(host, command, input),
    netlink: kernelNetlink(pathOf(host)),
    list: async () => readdirSync('/run/netns'),
    isSandbox: (name) => name === sandbox,
  });
  await kernel.reconcile(new Map([[sandbox, [{ kind: 'link', type: 'bridge', name: 'br0', mtu: 1450, mac: mac(1) }]]]));
  expect(await linkNames(sandbox)).toEqual(['lo', 'br0']);
});

/** Returns the batch that gives a task every kind of rule. */
function taskTableBatch(namespace: string, mtu = 1450) {
  const endpoint = { hasDefaultRoute: true, otherNameServers: ['192.0.2.53'] } as unknown as LocalTask;
  const rules = taskRules([endpoint], ['10.0.0.0/24'], { device: 'eth0', mtu, gatewayMac: mac(1) });
  return batch('nft', namespace, ruleLines(undefined, rules));
}

function kernelThatCounts(commands: string[]): NetworkKernel {
  const run = ([file = '', ...args]: readonly string[], input: string) => {
    commands.push(args.join(' '));
    return succeed(file, args, { input });
  };
  return new NetworkKernel({ run, netlink, list: async () => [], isSandbox: () => false });
}

test('runs nft once for tasks with the same rules, and gives each the table that nft would create', async () => {
  const [reference, ...tasks] = [await createNamespace(), await createNamespace(), await createNamespace()];
  const listing = (namespace: string) => runIn(namespace, ['nft', 'list', 'ruleset']);
  const commands: string[] = [];
  const kernel = kernelThatCounts(commands);
  // The second table replaces the first.
  for (const mtu of [1450, 1370]) {
    await runIn(reference, ['nft', '-f', '-'], taskTableBatch(reference, mtu)[0]?.text);
    await kernel.apply([tasks.flatMap((task) => taskTableBatch(task, mtu))]);
    expect(await listing(reference)).toContain(`tcp option maxseg size set ${mtu - 40}`);
    for (const task of tasks) expect(await listing(task)).toBe(await listing(reference));
  }
  expect(commands).toHaveLength(2);
});

test("copies nothing that a task has added to its own namespace, and keeps the task's tables", async () => {
  const [first, second] = [await createNamespace(), await createNamespace()];
  await runIn(first, ['nft', 'add table inet own; add chain inet own chain1']);
  const kernel = kernelThatCounts([]);
  for (const task of [first, second]) await kernel.apply([taskTableBatch(task)]);
  expect(await runIn(first, ['nft', 'list', 'tables'])).toBe('table inet own\ntable inet ruche_networks');
  expect(await runIn(second, ['nft', 'list', 'tables'])).toBe('table inet ruche_networks');
});

test('runs nft for each task if the kernel cannot copy the table', async () => {
  const task = await createNamespace();
  const chains = new Map([['with_set', ['tcp dport { 80, 443 } accept']]]);
  const lines = ruleLines(undefined, { family: 'inet', sets: new Map(), chains });
  await kernelThatCounts([]).apply([batch('nft', task, lines)]);
  expect(await runIn(task, ['nft', 'list', 'ruleset'])).toContain('{ 80, 443 }');
});
