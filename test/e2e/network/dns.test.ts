import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { hostNameServers } from '../../../src/network/dns/resolv-conf.ts';
import { NAME_SERVER } from '../../../src/network/index.ts';
import { ownerName } from '../../../src/node/runtime/embedded/embedded.ts';
import { findHelperProcesses } from '../../../src/os/index.ts';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { resolveOverTcp, startDnsPoller } from '../../support/dns-poller.ts';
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
  await startService(daemon, 'web', { flags: ['--network', 'demo', '--dns', CUSTOM_SERVER] });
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
  const text = await readFile('dist/ruche.mjs', 'utf8');
  const other = text.replace(/(?<=\bnetd:\{id:\\")[0-9a-f]{12}(?=\\")/, 'of another version');
  if (other === text) throw new Error('the bundle contains no program ID for netd');
  const file = join(daemon.directory, 'other.mjs');
  await writeFile(file, other);
  return file;
}

const waitForNewNetd = (oldPid: number | undefined) =>
  waitFor('only a new netd process is running', async () => {
    const [pid, ...others] = await findNetdPids();
    return pid !== undefined && pid !== oldPid && others.length === 0;
  });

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

test.each([
  'asker',
  'hidden',
])("answers UDP and TCP queries from %s at Docker's address, 127.0.0.11", async (service) => {
  const namespace = await taskNamespace(service);
  const vip = await resolveOverTcp(namespace, NAME_SERVER, service);
  expect(vip).toMatch(/^10\.21[56]\.0\.\d+$/);
  expect(await resolveOverTcp(namespace, '127.0.0.11', service)).toBe(vip);
  expect(await startDnsPoller(namespace, '127.0.0.11', service)()).toMatchObject({ lost: 0, answers: [vip] });
});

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
  const [pid = 0] = await findNetdPids();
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
