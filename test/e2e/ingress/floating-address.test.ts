// The tests share one cluster and build on each other.
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { findHost, hostPaths, killHosts, partitionLab } from '../../../src/lab/index.ts';
import { labNamespace } from '../../../src/lab/plan/names.ts';
import { prepareIngressForShutdown } from '../../../src/node/index.ts';
import { ifExists, processName, systemClock } from '../../../src/os/index.ts';
import { succeed } from '../../support/command.ts';
import { FloatingCluster } from '../../support/ingress/floating-cluster.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { isSoak } from '../../support/tier.ts';

let swarm: LabSwarm;
let cluster: FloatingCluster;

async function startCluster(...flags: readonly string[]): Promise<void> {
  swarm = await LabSwarm.up(`floating-${process.pid}`, { managers: 3, workers: 0, heartbeat: 'short' }, ...flags);
  cluster = new FloatingCluster(swarm);
}

beforeAll(() => startCluster());
afterAll(() => swarm?.down());

const othersThan = (node: string) => swarm.hosts.filter((other) => other !== node);
const hostsNamed = (names: readonly string[]) => names.map((name) => findHost(swarm.lab, name));
const output = async (line: string) => (await cluster.ruche(line)).stdout;
const healthOfAll = () => Promise.all(swarm.hosts.map((node) => cluster.health(node)));

function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) ifExists(() => process.kill(pid, name));
}

async function pidsOf(node: string, pattern: RegExp): Promise<number[]> {
  const pids = await swarm.hostPids(node);
  const names = await Promise.all(pids.map(processName));
  return pids.filter((_pid, index) => pattern.test(names[index] ?? ''));
}

/** Adds a rule for the packets that a host receives, and returns the function that removes it. */
async function filterInput(node: string, rule: string): Promise<() => Promise<string>> {
  const chain = `chain input { type filter hook input priority 0; ${rule}; }`;
  await cluster.on(node, 'nft', `table ip fault { ${chain}; }`);
  return () => cluster.on(node, 'nft', 'delete table ip fault');
}

test('the health URL fails only on a node that is cut off, even before any service has a route', async () => {
  expect(await cluster.ruche('ingress enable')).toMatchObject({ status: 0 });
  await swarm.isolate('node3');
  await expect.poll(healthOfAll).toEqual([200, 200, 503]);
  await swarm.heal();
  await expect.poll(healthOfAll).toEqual([200, 200, 200]);
});

test('an address is not kept if a firewall blocks the election', async () => {
  const unblocks = await Promise.all(swarm.hosts.map((node) => filterInput(node, 'ip protocol 112 drop')));
  const refused = await cluster.ruche(`ingress enable --floating-address ${cluster.address}`);
  for (const unblock of unblocks) await unblock();
  expect(refused).toMatchObject({ status: 1, stderr: expect.stringMatching(/was not kept.*private network/s) });
  expect(await output('ingress status')).not.toContain(cluster.address);
  await expect.poll(() => cluster.holders()).toEqual([]);
});

test('one node takes the address, and keeps it when others become ingress nodes', async () => {
  await cluster.deploy();
  await expect.poll(() => output('what-if --lose node1')).toMatch(/shop\.test +depends +a load balancer/);
  const taken = await cluster.ruche(`ingress enable --floating-address ${cluster.addressOf('node2')}`);
  expect(taken).toMatchObject({ status: 1, stderr: expect.stringContaining('belongs to node node2') });

  await cluster.docker('node update --label-add edge=true node3');
  const enabled = await cluster.ruche(`ingress enable --node-label edge=true --floating-address ${cluster.address}`);
  expect(enabled).toMatchObject({ status: 0, stdout: expect.stringContaining(`node3 holds ${cluster.address}`) });
  expect(await output('what-if')).toMatch(/If node3 fails:\s+no domain is reachable/);

  expect(await output('ingress enable --no-node-label')).toContain('node3 holds');
  expect(await cluster.waitForRecovery()).toBe('node3');
  expect(await output('what-if')).toMatch(/shop\.test +reachable +at the floating address/);
});

test('the status reports two holders while a firewall blocks the election', async () => {
  const unblock = await filterInput('node1', 'ip protocol 112 drop');
  await expect.poll(() => output('status')).toMatch(/is on node1.* at the same time: allow VRRP/);
  await unblock();
  await cluster.waitForRecovery();
});

test("a container's advertisements reach no other node", async () => {
  const script = `use Socket; for my $protocol (112, 253) {
    socket(my $raw, AF_INET, SOCK_RAW, $protocol) or die $!;
    send($raw, "x" x 300, 0, pack_sockaddr_in(0, inet_aton($ARGV[0]))) or die $!;
  }`;
  // Protocol 253 is for experiments. It shows that the packets would otherwise arrive.
  const rules = [112, 253].map((protocol) => `ip length 320 ip protocol ${protocol} counter`);
  const removeCounters = await filterInput('node2', rules.join('; '));
  const pid = await cluster.docker('inspect -f {{.State.Pid}}', await cluster.docker('ps -q'));
  await cluster.on('node1', 'nsenter', '-t', pid, '-n', 'perl', '-e', script, cluster.addressOf('node2'));
  await expect.poll(() => cluster.on('node2', 'nft', 'list table ip fault')).toMatch(/packets 0 .*packets 1 /s);
  await removeCounters();
});

/** Each fault returns its repair. */
const faults: Record<string, (node: string) => Promise<() => unknown>> = {
  'cut off': async (node) => {
    await swarm.isolate(node);
    return () => swarm.heal();
  },
  'unable to send': async (node) => {
    await swarm.isolate(node, { isOneWay: true });
    return () => swarm.heal();
  },
  'unable to receive': async (node) => {
    await partitionLab(swarm.lab, [hostsNamed(othersThan(node)), hostsNamed([node])], true);
    return () => swarm.heal();
  },
  drained: async (node) => {
    await cluster.docker(`node update --availability drain ${node}`);
    return () => cluster.docker(`node update --availability active ${node}`);
  },
  paused: async (node) => {
    const pids = await swarm.hostPids(node);
    signal(pids, 'SIGSTOP');
    return () => signal(pids, 'SIGCONT');
  },
  killed: async (node) => {
    await killHosts(swarm.lab, hostsNamed([node]));
    return () => swarm.start(node);
  },
};

/** To the other nodes, these look like a node that is cut off or killed. */
const SOAK_FAULTS = ['unable to send', 'paused'];
const selectedFaults = Object.entries(faults).filter(([name]) => isSoak || !SOAK_FAULTS.includes(name));

test.for(selectedFaults)('service returns while the holder of the address is %s', async ([name, inject]) => {
  // A soak run repeats the fault on the other nodes.
  const remaining = new Set(isSoak ? swarm.hosts : [await cluster.waitForRecovery()]);
  while (remaining.size > 0) {
    const holder = await cluster.waitForRecovery();
    const [node = ''] = remaining.has(holder) ? [holder] : remaining;
    remaining.delete(node);
    const repair = await inject(node);
    try {
      const isResponsive = name !== 'paused' && name !== 'killed';
      if (isResponsive) await expect.poll(() => cluster.health(node)).toBe(name === 'drained' ? 200 : 503);
      await cluster.waitForService(othersThan(node));
      if (isResponsive) await expect.poll(() => cluster.holders([node])).toEqual([]);
    } finally {
      await repair();
    }
  }
  await cluster.waitForRecovery();
});

test('the daemon replaces a keepalived and a monitor that were killed', async () => {
  const holder = await cluster.waitForRecovery();
  const helpers = () => pidsOf(holder, /^(keepalived|ruche-ingress)/);
  const killed = await helpers();
  signal(killed, 'SIGKILL');
  await expect.poll(async () => (await helpers()).filter((pid) => !killed.includes(pid))).toHaveLength(3);
  await cluster.waitForRecovery();
});

test('without any daemon, the address leaves a dead proxy and a host that shuts down', async () => {
  const first = await cluster.waitForRecovery();
  for (const node of swarm.hosts) await swarm.kill(node);
  signal(await pidsOf(first, /^haproxy/), 'SIGKILL');
  const second = await cluster.waitForService(othersThan(first));
  expect(await cluster.health(second)).toBe(200);

  const { configuration } = hostPaths(swarm.lab, { name: second });
  await prepareIngressForShutdown(JSON.parse(await readFile(configuration, 'utf8')), systemClock());
  await expect.poll(() => cluster.health(second)).toBe(503);
  await expect.poll(() => cluster.responds(cluster.addressOf(second))).toBe(true);
  const third = await cluster.waitForService();
  expect([first, second]).not.toContain(third);

  await swarm.start(...swarm.hosts);
  expect(await cluster.waitForRecovery()).toBe(third);
  await expect.poll(healthOfAll).toEqual([200, 200, 200]);
});

test('the last survivor holds the address only while its gateway responds', async () => {
  const [survivor = ''] = othersThan(await cluster.waitForRecovery());
  await killHosts(swarm.lab, hostsNamed(othersThan(survivor)));
  await cluster.waitForService([survivor]);
  const onSwitch = (command: string) => succeed('ip', ['netns', 'exec', labNamespace(swarm.lab), 'nft', command]);
  await onSwitch('table bridge fault { chain forward { type filter hook forward priority 0; policy drop; }; }');
  await expect.poll(() => cluster.holders([survivor])).toEqual([]);
  await onSwitch('delete table bridge fault');
  await cluster.waitForService([survivor]);
  await swarm.start(...othersThan(survivor));
  await cluster.waitForRecovery();
});

test('a failed takeover command is reported and repeated, and the next holder runs it too', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-takeover-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  // The stand-in for a provider's CLI records which host has asked for which address.
  const script =
    'cd "$0"; [ -e works ] || exit 7; echo "$RUCHE_FLOATING_ADDRESS $(ip route show scope link dev eth0)" > route';
  const configuration = join(directory, 'ruche.json');
  await writeFile(configuration, JSON.stringify({ ingressTakeoverCommand: ['/bin/sh', '-c', script, directory] }));
  await swarm.down();
  await startCluster('--daemon-config', configuration);
  await cluster.deploy();
  const enabled = await cluster.ruche(`ingress enable --floating-address ${cluster.address}`);
  expect(enabled).toMatchObject({ status: 1, stderr: expect.stringContaining('the takeover command') });
  await expect.poll(() => output('status')).toContain('the takeover command exited with code 7');

  await writeFile(join(directory, 'works'), '');
  const route = () => readFile(join(directory, 'route'), 'utf8');
  const routeTo = (node: string) => new RegExp(`^${cluster.address} .* src ${cluster.addressOf(node)}`);
  const holder = await cluster.waitForRecovery();
  await expect.poll(route).toMatch(routeTo(holder));
  await swarm.isolate(holder);
  await expect.poll(route).toMatch(routeTo(await cluster.waitForService(othersThan(holder))));
  await swarm.heal();
  await expect.poll(route).toMatch(routeTo(await cluster.waitForRecovery()));
});

test('removing the setting removes the address, and disabling the ingress ends all its programs', async () => {
  await cluster.ruche('ingress enable --no-floating-address');
  await expect.poll(() => cluster.holders()).toEqual([]);
  await cluster.ruche('ingress disable');
  for (const node of swarm.hosts)
    await expect.poll(() => pidsOf(node, /^(keepalived|ruche-ingress|haproxy)/)).toEqual([]);
});
