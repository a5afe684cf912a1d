// Three managers on different subnets serve a zone. Knot serves its parent, and the visitors and Pebble resolve through
// Unbound. The tests share one cluster and build on each other.
import { type ChildProcess, spawn } from 'node:child_process';
import { chmod, mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { IngressStatus } from '../../../src/contract/index.ts';
import { ZONE_TTL_SECONDS } from '../../../src/model/index.ts';
import { ifExists, processName } from '../../../src/os/index.ts';
import { Cluster } from '../../support/cluster.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { queryDns } from '../../support/dns-query.ts';
import { createInternet, ipv4Of, ipv6Of, ROUTER_ADDRESS, startUnbound } from '../../support/ingress/internet.ts';
import { startKnot } from '../../support/ingress/knot.ts';
import { type Pebble, startPebble } from '../../support/ingress/pebble.ts';
import type { Visit } from '../../support/ingress/visitor.ts';
import { CLIENT_ADDRESS } from '../../support/routed-network.ts';
import { TEST_TIMEOUT_MS } from '../../support/timing.ts';

const PARENT = 'example.test';
const ZONE = `apps.${PARENT}`;
const NUMBERS = [1, 2, 3];
const WAIT = { timeout: 120_000, interval: 500 };
const ALIASES = [`www CNAME ${ZONE}.`, `*.shop CNAME ${ZONE}.`, `_acme-challenge.shop CNAME _acme-challenge.${ZONE}.`];

let cluster: Cluster;
let directory: string;
let pebble: Pebble;
let parent: Awaited<ReturnType<typeof startKnot>> | undefined;
let stopResolver: (() => void) | undefined;
/** The records that `ruche ingress enable` has printed. */
let delegation: string[];
let visitor: ChildProcess | undefined;
const children: ChildProcess[] = [];
const visits: Visit[] = [];

const words = (line: string) => line.split(' ');
const daemonOf = (number: number) => cluster.node(`node${number}`);
const prefixOf = (number: number) => cluster.nsenterPrefix(`node${number}`);
const routerPrefix = () => ['nsenter', ...cluster.bridgeNsenterArgs];
const addressesOf = (numbers: readonly number[]) => [...numbers.map(ipv4Of), ...numbers.map(ipv6Of)].sort();
const othersThan = (number: number) => NUMBERS.filter((other) => other !== number);
const docker = (line: string, ...args: readonly string[]) => cluster.docker(...words(line), ...args);
const ruche = (line: string, via = 1) =>
  run(process.execPath, ['dist/ruche.mjs', ...words(line), '--socket', daemonOf(via).socket], {
    timeoutMs: WAIT.timeout,
  });
const output = async (line: string) => (await ruche(line)).stdout;
const readStatus = async (via = 1) => JSON.parse((await ruche('ingress status --json', via)).stdout) as IngressStatus;
const ask = (server: string, protocol: 'udp' | 'tcp', ...questions: Parameters<typeof queryDns>[3]) =>
  queryDns(String(visitor?.pid), server, protocol, questions);

function start(prefix: readonly string[], ...args: readonly string[]) {
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...prefix, process.execPath, ...args], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  children.push(child);
  return child;
}

async function serveParent(records: readonly string[]): Promise<void> {
  await parent?.stop();
  parent = await startKnot(routerPrefix(), directory, PARENT, [...ALIASES, ...records], ROUTER_ADDRESS);
}

/** Returns the processes of a node whose names match. */
async function pidsOf(number: number, pattern: RegExp): Promise<number[]> {
  const namespace = prefixOf(number).join().split('/').at(-1) ?? '';
  const pids = (await succeed('ip', ['netns', 'pids', namespace])).split('\n').map(Number);
  const names = await Promise.all(pids.map(processName));
  return pids.filter((_pid, index) => pattern.test(names[index] ?? ''));
}

/** Makes the router drop some packets from and to a node, and returns the function that ends that. */
async function dropTraffic(number: number, match = ''): Promise<() => Promise<string>> {
  const rules = ['iifname', 'oifname'].map((direction) => `${direction} "p${number - 1}" ${match} drop;`);
  const nft = (command: string) => succeed('env', [...routerPrefix(), 'nft', command]);
  await nft(`table inet fault { chain forward { type filter hook forward priority 0; ${rules.join(' ')} }; }`);
  return () => nft('delete table inet fault');
}

/** Waits until all visits of more than one TTL have got these nodes, and each request has succeeded. */
async function waitForAnswers(numbers: readonly number[]): Promise<void> {
  const since = Date.now();
  const isExpected = ({ addresses, statuses }: Visit) =>
    addresses.toSorted().join() === addressesOf(numbers).join() && statuses.every((status) => status === 200);
  const unexpected = () => {
    const from = Date.now() - 2 * ZONE_TTL_SECONDS * 1_000;
    const recent = visits.filter(({ at }) => at > from);
    return from < since || recent.length === 0 ? 'too few visits' : recent.findLast((visit) => !isExpected(visit));
  };
  await expect.poll(unexpected, WAIT).toBeUndefined();
}

async function waitForRecovery(): Promise<void> {
  await expect
    .poll(() => ruche('ingress status'), WAIT)
    .toMatchObject({ status: 0, stdout: expect.stringContaining(' 3 tasks') });
  await waitForAnswers(NUMBERS);
}

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'ruche-zone-'));
  cluster = await Cluster.start({ workers: 2, isolateNetworks: true, createNetwork: createInternet });
  // HAProxy and gdnsd have their own users.
  for (const number of NUMBERS) await chmod(daemonOf(number).directory, 0o711);
  await docker('node promote node2 node3');
  await serveParent([]);
  stopResolver = await startUnbound(cluster.clientNsenterPrefix, directory, PARENT, ROUTER_ADDRESS);
  pebble = await startPebble(cluster.clientNsenterPrefix, CLIENT_ADDRESS, 3_600, {
    dnsServer: `${CLIENT_ADDRESS}:53`,
    validatesEachOrder: true,
  });
  // These are the sockets of systemd-resolved.
  start(
    prefixOf(1),
    '-e',
    "net.createServer().listen(53, '127.0.0.53'); dgram.createSocket('udp4').bind(53, '127.0.0.53')",
  );
}, TEST_TIMEOUT_MS);

afterAll(async () => {
  for (const child of children) child.kill('SIGKILL');
  stopResolver?.();
  await parent?.stop();
  await pebble?.stop();
  await cluster?.dispose();
  await rm(directory, { recursive: true });
}, TEST_TIMEOUT_MS);

test('the command prints the records, and the status reports the delegation until it is correct', async () => {
  const invalid = await ruche('node update --label-add ruche.public-address=example.com node1');
  expect(invalid).toMatchObject({ status: 1, stderr: expect.stringContaining('must be an IPv4 address') });
  for (const number of NUMBERS)
    await docker(`node update --label-add ruche.public-address=${addressesOf([number])} node${number}`);
  const acme = `--default-tls acme --acme-directory ${pebble.directoryUrl} --acme-ca ${pebble.serverRootFile}`;
  const enabled = await ruche(`ingress enable --dns-zone ${ZONE} ${acme}`);
  expect(enabled).toMatchObject({ status: 0 });
  delegation = enabled.stdout.split('\n').flatMap((line) => (/^ .* (NS|A|AAAA) /.test(line) ? line.trim() : []));
  expect(delegation).toHaveLength(9);
  await expect.poll(() => output('status'), WAIT).toContain(`${ZONE} is not delegated yet`);

  await serveParent(delegation.map((record) => record.replace(ipv4Of(2), '203.0.113.99')));
  await expect.poll(() => output('status'), WAIT).toMatch(/must change at your DNS provider: remove 203\.0\.113\.99/);
  await parent?.stop();
  await expect.poll(() => output('ingress status'), WAIT).toContain('whose delegation is unknown');
  expect(await output('status')).not.toContain(ZONE);
  await serveParent(delegation);
  await expect.poll(() => output('ingress status'), WAIT).toContain('whose delegation is correct');
}, 300_000);

test('names in the zone, their aliases and wildcards get certificates', async () => {
  const hosts = [ZONE, `www.${PARENT}`, `*.${ZONE}`, `*.shop.${PARENT}`];
  const route = `-l ruche.http.host=${hosts} -l ruche.http.port=80 -l ruche.http.tls=acme`;
  await docker(
    `service create -qd --no-resolve-image --name web --mode global --stop-signal KILL ${route} busybox sh -c`,
    'echo ok > /index.html; exec httpd -f -h /',
  );
  const certificates = async () => (await readStatus()).Routes.map(({ Certificate }) => Certificate);
  await expect.poll(certificates, WAIT).toMatchObject(hosts.map(() => ({ Source: 'acme', State: 'valid' })));
  visitor = start(
    cluster.clientNsenterPrefix,
    'test/support/ingress/visitor.ts',
    CLIENT_ADDRESS,
    `www.${PARENT}`,
    pebble.root,
  );
  if (visitor.stdout) createInterface(visitor.stdout).on('line', (line) => visits.push(JSON.parse(line)));
  await waitForRecovery();

  expect(await output('what-if')).toMatch(/apps\.example\.test +reachable +apps\.example\.test leads to/);
  const removal = await ruche('ingress enable --no-dns-zone');
  expect(removal).toMatchObject({ status: 1, stderr: expect.stringContaining('cannot validate the wildcard') });
}, 300_000);

test('a name server has no privileges, and answers only for its zone', async () => {
  for (const protocol of ['udp', 'tcp'] as const)
    for (const number of NUMBERS) {
      const [inZone, outside, transfer] = await ask(
        ipv4Of(number),
        protocol,
        { type: 'A', name: `a.b.${ZONE}` },
        { type: 'A', name: `www.${PARENT}` },
        { type: 'AXFR', name: ZONE },
      );
      expect(inZone?.toSorted()).toEqual(NUMBERS.map(ipv4Of).sort());
      expect([outside, transfer]).toEqual([['REFUSED'], ['NOTIMP']]);
    }
  const [overIpv6] = await ask(ipv6Of(3), 'tcp', { type: 'AAAA', name: ZONE });
  expect(overIpv6).toHaveLength(3);
  const [pid] = await pidsOf(1, /^gdnsd/);
  const status = await readFile(`/proc/${pid}/status`, 'utf8');
  expect(status).not.toMatch(/^Uid:\s+0\b/m);
  expect(status).toMatch(/^CapBnd:\s+0+400$/m);

  const published = await cluster.manager.docker(words('service create -qd --no-resolve-image -p 53:53/udp busybox'));
  expect(published.stderr).toContain('cannot both use port 53');
  const removal = await ruche('node rm --yes node2');
  expect(removal).toMatchObject({ status: 1, stderr: expect.stringContaining('is delegated to it') });
});

/** Each fault returns its repair. */
const faults: Record<string, (number: number) => Promise<() => Promise<unknown>>> = {
  killed: async (number) => {
    await daemonOf(number).kill();
    for (const pid of await pidsOf(number, /^(gdnsd|haproxy|ruche-ingress)/))
      ifExists(() => process.kill(pid, 'SIGKILL'));
    const reconnect = await dropTraffic(number);
    return async () => {
      await reconnect();
      await daemonOf(number).launch();
    };
  },
  'cut off': (number) => dropTraffic(number),
  drained: async (number) => {
    await docker(`node update --availability drain node${number}`);
    await waitFor('its task has stopped', async () => (await daemonOf(number).dockerOk(['ps', '-q'])) === '');
    // An administrator may now switch the server off.
    const reconnect = await dropTraffic(number, 'tcp dport 443');
    return async () => {
      await reconnect();
      await docker(`node update --availability active node${number}`);
    };
  },
  'cut off from its tasks': (number) => dropTraffic(number, 'udp dport 4789'),
};

const cases = [
  ...['killed', 'cut off', 'drained'].flatMap((fault) => NUMBERS.map((number) => ({ fault, number }))),
  { fault: 'cut off from its tasks', number: 3 },
];

test.for(cases)(
  'node$number leaves the answers when it is $fault, and no lookup fails',
  { timeout: 300_000 },
  async ({ fault, number }, { annotate }) => {
    const startedAt = Date.now();
    const repair = await faults[fault]?.(number);
    try {
      await waitForAnswers(othersThan(number));
      const during = visits.filter(({ at }) => at >= startedAt);
      const lastSeen = during.filter(({ addresses }) => addressesOf([number]).some((each) => addresses.includes(each)));
      const lastSeenMs = Math.max(startedAt, ...lastSeen.map(({ at }) => at)) - startedAt;
      const slowestMs = Math.max(...during.map(({ lookupMs }) => lookupMs));
      await annotate(
        `node${number} ${fault}: last in an answer after ${lastSeenMs} ms, slowest lookup ${slowestMs} ms`,
      );
    } finally {
      await repair?.();
    }
    await waitForRecovery();
    const all = visits.filter(({ at }) => at >= startedAt);
    expect(all.filter(({ lookupError }) => lookupError !== undefined)).toEqual([]);
    if (fault === 'drained')
      expect(all.filter(({ statuses }) => statuses.some((status) => status !== 200))).toEqual([]);
  },
);

test('a wildcard is renewed while a name server is dead', async () => {
  const repair = await faults.killed?.(3);
  try {
    await cluster.waitForStatus('node3', 'Down');
    await waitForAnswers([1, 2]);
    expect(await ruche(`ingress renew *.${ZONE}`)).toMatchObject({ status: 0 });
  } finally {
    await repair?.();
  }
  await waitForRecovery();
}, 300_000);

test('the status names a name server behind a firewall', async () => {
  const reconnect = await dropTraffic(2, 'udp dport 53');
  await expect.poll(() => output('status'), WAIT).toMatch(/name server on node2 does not respond .* open port 53/);
  await reconnect();
  await expect.poll(() => ruche('ingress status'), WAIT).toMatchObject({ status: 0 });
});

test('without any daemon, the answers drop a dead proxy, and have all proxies once all are dead', async () => {
  const signalProxy = async (number: number, signal: NodeJS.Signals) => {
    for (const pid of await pidsOf(number, /^haproxy/)) process.kill(pid, signal);
  };
  for (const number of NUMBERS) await daemonOf(number).kill();
  await signalProxy(3, 'SIGSTOP');
  await waitForAnswers([1, 2]);
  for (const number of [1, 2]) await signalProxy(number, 'SIGSTOP');
  await expect.poll(() => visits.at(-1)?.addresses.toSorted(), WAIT).toEqual(addressesOf(NUMBERS));
  for (const number of NUMBERS) await signalProxy(number, 'SIGCONT');
  const servers = await Promise.all(NUMBERS.map((number) => pidsOf(number, /^gdnsd/)));
  for (const number of NUMBERS) await daemonOf(number).launch();
  await waitForRecovery();
  expect(await Promise.all(NUMBERS.map((number) => pidsOf(number, /^gdnsd/)))).toEqual(servers);
}, 300_000);

test('a change of the name servers fails no lookup, and says how the delegation must change', async () => {
  const startedAt = Date.now();
  const changed = await ruche('ingress enable --dns-servers node1,node3');
  expect(changed).toMatchObject({ status: 0, stderr: expect.stringContaining(`remove ${ipv4Of(2)}`) });
  await expect.poll(() => pidsOf(2, /^gdnsd/)).toEqual([]);
  await waitForAnswers(NUMBERS);
  expect(visits.filter(({ at, lookupError }) => at >= startedAt && lookupError !== undefined)).toEqual([]);
  expect(await pidsOf(1, /^gdnsd/)).toHaveLength(1);

  expect(await ruche('ingress disable')).toMatchObject({
    status: 0,
    stdout: expect.stringContaining('remove its records'),
  });
  await expect.poll(() => Promise.all(NUMBERS.map((number) => pidsOf(number, /^gdnsd/)))).toEqual([[], [], []]);
}, 300_000);
