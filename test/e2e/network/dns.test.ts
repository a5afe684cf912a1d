import { copyFile, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Service } from '../../../src/model/index.ts';
import { hostNameServers } from '../../../src/network/dns/resolv-conf.ts';
import { NAME_SERVER } from '../../../src/network/index.ts';
import { type TableFamily, tableName } from '../../../src/network/plan/rules.ts';
import { ownerName } from '../../../src/node/runtime/owner-name.ts';
import { findHelperProcesses } from '../../../src/os/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { resolveOverTcp, startDnsPoller } from '../../support/dns-poller.ts';
import { type Question, queryDns } from '../../support/dns-query.ts';
import { requiresDockerd, SYSTEM_DOCKER, startDockerd } from '../../support/dockerd.ts';
import { createDaemonFixture, type EngineKind } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { startService } from '../../support/services.ts';
import { startUpstream, UPSTREAM_ANSWER } from '../../support/upstream-dns.ts';

/** The DNS server that the `web` service sets with `--dns`. */
const CUSTOM_SERVER = '192.0.2.53';
/** The DNS server that the `hidden` service sets with `--dns`. It is only reachable from that service's network. */
const INTERNAL_SERVER = '10.216.0.53';

let network: NetworkNamespace;
let daemon: Daemon;
/** Returns the name of the network namespace of a service's task. */
let taskNamespace: (service: string) => Promise<string>;
let findNetdPids: () => Promise<readonly number[]>;
beforeAll(async () => {
  network = await NetworkNamespace.create();
  daemon = await Daemon.start({ engine: 'embedded', network });
  const owner = ownerName(join(daemon.directory, 'state'));
  findNetdPids = () => findHelperProcesses('netd', join(daemon.directory, 'run', `${owner}-netd.sock`));
  await importBusybox(daemon);
  await daemon.initSwarm();
  // Start this service before the node learns about any network.
  await startService(daemon, 'plain');
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', '--subnet', '10.215.0.0/24', 'demo']);
  // BusyBox's ping needs a raw socket.
  await startService(daemon, 'web', { flags: ['--network', 'demo', '--dns', CUSTOM_SERVER, '--cap-add', 'NET_RAW'] });
  await daemon.dockerOk(['network', 'create', '-d', 'overlay', '--internal', '--subnet', '10.216.0.0/24', 'inner']);
  await startService(daemon, 'asker', { flags: ['--network', 'demo'] });
  await startService(daemon, 'hidden', { flags: ['--network', 'inner', '--dns', INTERNAL_SERVER] });
  taskNamespace = async (service) =>
    `${owner}-${await daemon.dockerOk(['service', 'ps', '-q', '--no-trunc', service])}`;
});
afterAll(async () => {
  await daemon?.dispose();
  await network?.dispose();
});

const startPolling = async (service: string, name: string) =>
  startDnsPoller(await taskNamespace(service), NAME_SERVER, name);

/** Writes a copy of the bundle that differs only in the program ID of netd, and returns its path. */
async function createOtherVersion(): Promise<string> {
  const text = await readFile('dist/ruche.pack', 'latin1');
  const other = text.replace(/(?<="netd":\{[^}]*"id":")[0-9a-f]{12}(?=")/, 'of another version');
  if (other === text) throw new Error('the bundle contains no program ID for netd');
  const file = join(daemon.directory, 'other.mjs');
  await copyFile('dist/ruche.mjs', file);
  await writeFile(join(daemon.directory, 'ruche.pack'), other, 'latin1');
  return file;
}

const waitForNewNetd = (oldPid: number | undefined) =>
  waitFor('only a new netd process is running', async () => {
    const [pid, ...others] = await findNetdPids();
    return pid !== undefined && pid !== oldPid && others.length === 0;
  });

/** Replaces one of Ruche's tables with a copy of itself, in one transaction each time. */
async function replaceTable(namespace: string, family: TableFamily, times: number): Promise<void> {
  const nft = (...args: string[]) => succeed('nsenter', [`--net=/run/netns/${namespace}`, 'nft', ...args]);
  const file = join(daemon.directory, 'replacement.nft');
  await writeFile(file, `delete table ${tableName(family)}\n${await nft(`list table ${tableName(family)}`)}\n`);
  for (let count = 0; count < times; count++) await nft('-f', file);
}

test("inspect shows a container's overlay address, and the container lists a DNS server on its own network second", async () => {
  const [id = ''] = (await daemon.dockerOk(['ps', '-q', '--filter', 'network=inner'])).split('\n');
  const format = '{{range $name, $network := .NetworkSettings.Networks}}{{$name}} {{$network.IPAddress}}{{end}}';
  const inspected = await daemon.dockerOk(['inspect', '--format', format, id]);
  const { stdout } = await run('ip', ['netns', 'exec', await taskNamespace('hidden'), 'hostname', '-I']);
  expect(inspected.split(' ')[0]).toBe('inner');
  expect(stdout.split(' ')).toContain(inspected.split(' ')[1]);
  const resolvConf = await daemon.dockerOk(['exec', id, 'cat', '/etc/resolv.conf']);
  expect(resolvConf.match(/^nameserver .*$/gm)).toEqual([`nameserver ${NAME_SERVER}`, `nameserver ${INTERNAL_SERVER}`]);
});

/** Allows time for a daemon to start on a host with heavy CPU load. See `Daemon.launch`. */
const RESTART_TIMEOUT_MS = 120_000;

test(
  'loses no DNS query while the daemon is killed and restarted',
  async () => {
    const stopPolling = await startPolling('asker', 'web');
    const first = await findNetdPids();
    expect(first).toHaveLength(1);
    await daemon.kill();
    await daemon.launch();
    expect(await findNetdPids()).toEqual(first);
    expect(await stopPolling()).toMatchObject({ lost: 0, answers: ['10.215.0.2'] });
  },
  RESTART_TIMEOUT_MS,
);

test(
  'loses no DNS query while a daemon of another version starts and replaces netd',
  async () => {
    const other = await createOtherVersion();
    const stopPolling = await startPolling('asker', 'web');
    const [first] = await findNetdPids();
    await daemon.stop();
    await daemon.launch(other);
    await waitForNewNetd(first);
    expect(await stopPolling()).toMatchObject({ lost: 0, answers: ['10.215.0.2'] });
  },
  RESTART_TIMEOUT_MS,
);

// A daemon replaces each table when it starts. One replacement rarely meets a query, so this test repeats them.
test(
  'loses no DNS query while the tables on its path are replaced',
  async () => {
    const asker = await taskNamespace('asker');
    const networkId = await daemon.dockerOk(['network', 'inspect', '--format', '{{.Id}}', 'demo']);
    const sandbox = `${ownerName(join(daemon.directory, 'state'))}-net-${networkId}`;
    await daemon.stop();
    onTestFinished(() => daemon.launch());
    const stopPolling = startDnsPoller(asker, NAME_SERVER, 'web', 1);
    await replaceTable(sandbox, 'bridge', 200);
    for (const namespace of [asker, sandbox, network.name]) await replaceTable(namespace, 'inet', 50);
    expect(await stopPolling()).toMatchObject({ lost: 0, answers: ['10.215.0.2'] });
  },
  RESTART_TIMEOUT_MS,
);

test('answers queries over TCP and resolves container hostnames', async () => {
  const clientNamespace = await taskNamespace('asker');
  expect(await resolveOverTcp(clientNamespace, NAME_SERVER, 'web')).toBe('10.215.0.2');
  const container = await daemon.dockerOk(['ps', '-q', '--filter', 'name=web[.]']);
  const task = await resolveOverTcp(clientNamespace, NAME_SERVER, 'tasks.web');
  expect(task).toMatch(/^10\.215\.0\.\d+$/);
  expect(await resolveOverTcp(clientNamespace, NAME_SERVER, container)).toBe(task);
  const [ownAddress, pinged] = (
    await daemon.dockerOk(['exec', container, 'sh', '-c', 'hostname -i; ping -c 1 -W 5 asker'])
  ).split('\n');
  expect(ownAddress).toBe(task);
  expect(pinged).toContain('PING asker (10.215.0.');
});

test.each(['asker', 'hidden'])(
  "answers UDP and TCP queries from %s at Docker's address, 127.0.0.11",
  async (service) => {
    const namespace = await taskNamespace(service);
    const vip = await resolveOverTcp(namespace, NAME_SERVER, service);
    expect(vip).toMatch(/^10\.21[56]\.0\.\d+$/);
    expect(await resolveOverTcp(namespace, '127.0.0.11', service)).toBe(vip);
    expect(await startDnsPoller(namespace, '127.0.0.11', service)()).toMatchObject({ lost: 0, answers: [vip] });
  },
);

test("forwards external names to the host's DNS server, even a local one, or to the service's, except on internal networks", async () => {
  const [server] = await hostNameServers();
  if (server === undefined) throw new Error('this host has no name server in its resolv.conf');
  for (const [address, answer] of [
    [server.address, UPSTREAM_ANSWER],
    [CUSTOM_SERVER, '192.0.2.78'],
  ] as const) {
    await succeed('ip', ['-n', network.name, 'address', 'add', address, 'dev', 'lo']);
    const upstream = await startUpstream(network.name, address, answer);
    onTestFinished(() => void upstream.kill());
  }
  const pollers = [];
  for (const service of ['asker', 'hidden', 'web']) pollers.push(await startPolling(service, 'example.org'));
  const [open, hidden, custom] = await Promise.all(pollers.map((stopPolling) => stopPolling()));
  // The task of this service is not attached to any network.
  const plain = await daemon.dockerOk(['ps', '-q', '--filter', 'name=plain']);
  expect(await daemon.dockerOk(['exec', plain, 'nslookup', '-type=a', 'example.org'])).toContain(UPSTREAM_ANSWER);
  expect(open).toMatchObject({ lost: 0, answers: [UPSTREAM_ANSWER] });
  expect(custom).toMatchObject({ lost: 0, answers: ['192.0.2.78'] });
  expect(hidden?.lost).toBe(0);
  expect(hidden?.answers).not.toContain(UPSTREAM_ANSWER);
});

test('restarts netd immediately when it dies, and stops it when the node leaves the swarm', async () => {
  const [pid] = await findNetdPids();
  if (pid === undefined) throw new Error('netd is not running');
  process.kill(pid, 'SIGKILL');
  await waitForNewNetd(pid);
  const clientNamespace = await taskNamespace('asker');
  await waitFor(
    'netd answers queries',
    async () => (await resolveOverTcp(clientNamespace, NAME_SERVER, 'web')) === '10.215.0.2',
  );
  await daemon.dockerOk(['swarm', 'leave', '--force']);
  await waitFor('netd has exited', async () => (await findNetdPids()).length === 0);
});

/** Docker in swarm mode, or Ruche on one of its engines. */
type Platform = 'swarm' | EngineKind;

/**
 * A query and its expected records. Addresses are written as `web.1@front` or `VIP web@front`. In a query, `{name web.1}`
 * stands for a container's name, and `{id web.1}` for its short ID.
 */
type Row = readonly [
  query: string,
  swarm: string,
  differences?: {
    /** The response of Ruche's DNS server. */
    readonly ruche?: string;
  },
];

const FORWARDED = 'forwarded';
/** The table in docs/reference/networking.md, as seen from the networks `front`, `back` and `aside`. */
const NAMES: readonly Row[] = [
  ['A web', 'VIP web@front'],
  ['A WEB', 'VIP web@front'],
  ['A www', 'VIP web@front'],
  ['A tasks.web', 'web.1@front, web.2@front'],
  ['A tasks.www', 'web.1@front, web.2@front'],
  ['A {name web.1}', 'web.1@front'],
  ['A {id web.1}', 'web.1@front'],
  ['A web.1', FORWARDED],
  ['A member-2', 'web.2@front'],
  ['A direct', 'direct.1@front, direct.2@front'],
  ['A shared', 'direct.1@front, direct.2@front'],
  ['A {name Global}', 'Global@front'],
  ['A db.example.test', 'Global@front'],
  ['A same', 'VIP same@back, same.1@back', { ruche: 'VIP same@back' }],

  ['A web.front', 'VIP web@front'],
  ['A tasks.www.front', 'web.1@front, web.2@front'],
  ['A member-2.front', 'web.2@front'],
  ['A {id web.1}.front', 'web.1@front'],
  ['A web.back', FORWARDED],

  ['A both', 'VIP Global@front, direct.1@front, direct.2@front'],
  ['A by-name', 'VIP same@back'],
  ['A by-name.front', 'VIP Global@front'],
  ['A by-kind', 'VIP Global@front'],
  ['A inside', 'VIP inside@aside'],

  ['A starting', FORWARDED, { ruche: 'VIP starting@front' }],
  ['A tasks.starting', FORWARDED, { ruche: 'NODATA' }],
  ['A starting-host', FORWARDED],

  ['PTR web.1@front', '{name web.1}.front'],
  ['PTR Global@front', '{name Global}.front'],
  ['PTR VIP web@front', FORWARDED, { ruche: 'web.front' }],
  ['SRV _8080._tcp.web', FORWARDED, { ruche: 'port 80' }],
  ['AAAA web', 'NODATA'],
  ['MX web', 'NODATA'],
  ['TXT web', FORWARDED, { ruche: 'NODATA' }],
  ['A example.org', FORWARDED],
];

/** The embedded engine does not attach standalone containers to cluster networks. */
const STANDALONE_NAMES: readonly Row[] = [
  ['A box', 'box@front'],
  ['A box-alias', 'box@front'],
  ['A box-host', 'box@front'],
  ['A {id box}', 'box@front'],
  ['A box.front', 'box@front'],
  ['A mixed', 'VIP web@front, box@front'],
  ['PTR box@front', 'box.front'],
];

const SERVICES = {
  web: '--network name=front,alias=www,alias=mixed --replicas 2 --hostname member-{{.Task.Slot}} -p 8080:80',
  direct: '--network name=front,alias=both --replicas 2 --endpoint-mode dnsrr --hostname shared',
  Global: '--network name=front,alias=both,alias=by-name,alias=by-kind --mode global --hostname db.example.test',
  same: '--network name=back,alias=by-name --hostname same --dns 127.0.0.1',
  inside: '--network name=aside,alias=by-kind --dns-option ndots:2',
  starting: '--network front --hostname starting-host --health-cmd false --health-interval 1h',
  client: `--network front --network back --network aside --dns ${CUSTOM_SERVER}`,
};
const TASK_COUNT = 9;

interface InspectedContainer {
  readonly Id: string;
  readonly Name: string;
  readonly State: { readonly Pid: number };
  readonly NetworkSettings: { readonly Networks: Record<string, { readonly IPAddress: string }> };
}

describe.each<Platform>(['swarm', 'embedded', 'docker'])('names on %s', (platform) => {
  describe('compared with Docker Swarm', requiresDockerd, () => {
    const cleanups: Array<() => Promise<unknown>> = [];
    const hasStandalone = platform !== 'embedded';
    /** The containers by their names without IDs, such as `web.1`. */
    const containers = new Map<string, InspectedContainer>();
    /** The addresses by their names in the table. */
    const addresses = new Map([[FORWARDED, UPSTREAM_ANSWER]]);
    let socket: string;
    const docker = (line: string) => succeed('docker', ['-H', `unix://${socket}`, ...line.split(/\s+/)]);
    const pidOf = (name: string) => String(containers.get(name)?.State.Pid);

    async function startPlatform(host: NetworkNamespace): Promise<string> {
      if (platform !== 'swarm') {
        const fixture = await createDaemonFixture(platform, { network: host });
        cleanups.push(fixture.dispose);
        return fixture.daemon.socket;
      }
      cleanups.push(() => host.dispose());
      const dockerd = await startDockerd('dns', host, SYSTEM_DOCKER);
      cleanups.push(() => dockerd.stop());
      return dockerd.socket;
    }

    async function serveUpstream(namespace: string, address: string): Promise<void> {
      const upstream = await startUpstream(namespace, address);
      cleanups.push(async () => upstream.kill());
    }

    beforeAll(async () => {
      const [host, bridge] = (await NetworkNamespace.createBridged(1)) as [NetworkNamespace, NetworkNamespace];
      cleanups.push(() => bridge.dispose());
      socket = await startPlatform(host);
      await succeed('ip', ['-n', host.name, 'address', 'add', CUSTOM_SERVER, 'dev', 'lo']);
      await serveUpstream(host.name, CUSTOM_SERVER);
      await docker(`swarm init --advertise-addr ${host.host}`);
      const networks = new Map<string, string>();
      for (const [name, flag] of Object.entries({ front: '--attachable', back: '--attachable', aside: '--internal' }))
        networks.set(await docker(`network create -d overlay ${flag} ${name}`), name);
      const sleep = '--stop-signal KILL busybox sleep 86400';
      for (const [name, flags] of Object.entries(SERVICES))
        await docker(`service create -qd --no-resolve-image --name ${name} ${flags} ${sleep}`);
      const hasStarted = async () => (await docker('ps -q')).split('\n').length === TASK_COUNT;
      await waitFor('all tasks have started', hasStarted, 120_000);
      const names = '--name box --hostname box-host --network-alias box-alias --network-alias mixed';
      if (hasStandalone)
        await docker(`run -d ${names} --network front --dns ${CUSTOM_SERVER} --dns-option ndots:2 ${sleep}`);

      for (const container of JSON.parse(await docker(`inspect ${await docker('ps -q')}`)) as InspectedContainer[]) {
        const name = container.Name.slice(1).replaceAll(/\.\w{25}/g, '');
        containers.set(name, container);
        for (const [networkName, { IPAddress }] of Object.entries(container.NetworkSettings.Networks))
          addresses.set(`${name}@${networkName}`, IPAddress);
      }
      for (const { Spec, Endpoint } of (await apiCallOk(socket, 'GET', '/services')) as readonly Service[])
        for (const { NetworkID, Addr } of Endpoint?.VirtualIPs ?? [])
          addresses.set(`VIP ${Spec.Name}@${networks.get(NetworkID)}`, Addr.replace(/\/.*/, ''));
    });
    afterAll(async () => {
      const errors: unknown[] = [];
      for (const cleanup of cleanups.toReversed()) await cleanup().catch((error: unknown) => errors.push(error));
      expect(errors).toEqual([]);
    });

    const expand = (text: string) =>
      text.replace(/\{(name|id) (.+)\}/, (_, field: string, name: string) => {
        const { Id = '', Name = '' } = containers.get(name) ?? {};
        return field === 'id' ? Id.slice(0, 12) : Name.slice(1);
      });

    function toQuestion([query]: Row): Question {
      const type = query.slice(0, query.indexOf(' ')) as Question['type'];
      const subject = query.slice(type.length + 1);
      if (type !== 'PTR') return { type, name: expand(subject) };
      return { type, name: `${addresses.get(subject)?.split('.').reverse().join('.')}.in-addr.arpa` };
    }

    async function expectTable(client: string, server: string, protocol: 'udp' | 'tcp', rows: readonly Row[]) {
      const labels = new Map([...addresses].map(([label, address]) => [address, label]));
      const expected = rows.map(
        ([query, swarm, { ruche = swarm } = {}]) => `${query}: ${expand(platform === 'swarm' ? swarm : ruche)}`,
      );
      const queryAll = async () =>
        (await queryDns(pidOf(client), server, protocol, rows.map(toQuestion))).map((records, index) => {
          const texts = records.map((record) => labels.get(record) ?? record);
          return `${rows[index]?.[0]}: ${texts.sort().join(', ')}`;
        });
      await expect.poll(queryAll, { interval: 500 }).toEqual(expected);
    }

    const rows = [...NAMES, ...(hasStandalone ? STANDALONE_NAMES : [])];
    const servers = platform === 'swarm' ? ['127.0.0.11'] : ['127.0.0.11', NAME_SERVER];

    test.each(servers)('a task gets the documented responses from %s over UDP', async (server) => {
      await expectTable('client.1', server, 'udp', rows);
    });

    test.each(servers)('a task gets the documented responses from %s over TCP', async (server) => {
      // The upstream server of this test accepts only UDP.
      const answeredLocally = rows.filter(([, swarm]) => swarm !== FORWARDED);
      await expectTable('client.1', server, 'tcp', answeredLocally);
    });

    if (platform === 'docker')
      test("a task's resolv.conf lists the node's server", async () => {
        const file = await docker(`exec ${containers.get('client.1')?.Id} cat /etc/resolv.conf`);
        expect(file.match(/^nameserver .*/gm)).toEqual([`nameserver ${NAME_SERVER}`]);
      });

    test('a task that sets ndots and is only on an internal network resolves service names', async () => {
      await expectTable('inside.1', '127.0.0.11', 'udp', [
        ['A client', 'VIP client@aside'],
        ['A tasks.client', 'client.1@aside'],
      ]);
    });

    if (hasStandalone)
      test('a standalone container resolves only the names on its own network', async () => {
        await expectTable('box', '127.0.0.11', 'udp', [
          ['A web', 'VIP web@front'],
          ['A tasks.web', 'web.1@front, web.2@front'],
          ['A member-1', 'web.1@front'],
          ['A by-name', 'VIP Global@front'],
          ['A same.back', FORWARDED],
        ]);
      });

    test("a task resolves service names itself and other names through a --dns server on the task's loopback", async () => {
      await serveUpstream(`/proc/${pidOf('same.1')}/ns/net`, '127.0.0.1');
      const resolve = async (name: string) => {
        const ping = ['exec', containers.get('same.1')?.Id ?? '', 'ping', '-4', '-c', '1', '-W', '1', name];
        const { stdout, stderr } = await run('docker', ['-H', `unix://${socket}`, ...ping]);
        return /\((.+?)\)/.exec(stdout)?.[1] ?? stderr;
      };
      expect(await Promise.all(['client', 'example.org', 'printer'].map(resolve))).toEqual([
        addresses.get('VIP client@back'),
        UPSTREAM_ANSWER,
        UPSTREAM_ANSWER,
      ]);
    });
  });
});
