import { existsSync } from 'node:fs';
import { mkdtemp, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { Task } from '../../../src/model/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { stackOf } from '../../support/compose-model.ts';
import { createDaemonFixture, type DaemonFixture, engineKinds } from '../../support/engines.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { importPostgres, requiresPostgres } from '../../support/postgres.ts';
import { appliesIf, skipUnless } from '../../support/skip.ts';

const START_TIMEOUT_MS = 120_000;
const HOST = '198.51.100.1';
const HAS_ALL_CAPABILITIES = /^CapBnd:\s+0*[137]?f+$/m.test(await readFile('/proc/self/status', 'utf8'));
const SERVE = 'command: [sh, -c, "echo up > /tmp/index.html; exec httpd -f -h /tmp"]';
const REQUEST = 'exec 3<> /dev/tcp/$0 && printf "GET / HTTP/1.0\r\n\r\n" >&3 && tail -n 1 <&3';

/** Describes /dev/zero and /dev/urandom as two GPUs. No real GPU is needed. */
const cdiSpec = (directory: string) => `
cdiVersion: 0.6.0
kind: example.com/gpu
devices:
  - { name: "0", containerEdits: { env: [GPU=0], deviceNodes: [{ path: /dev/gpu0, hostPath: /dev/zero }] } }
  - { name: "1", containerEdits: { env: [GPU=1], deviceNodes: [{ path: /dev/gpu1, hostPath: /dev/urandom }] } }
  - { name: GPU-zero, containerEdits: { deviceNodes: [{ path: /dev/gpu0, hostPath: /dev/zero }] } }
containerEdits:
  mounts: [{ hostPath: ${directory}/driver, containerPath: /lib/driver, options: [ro, bind] }]
`;

const hookSpec = (directory: string) => ({
  cdiVersion: '0.6.0',
  kind: 'example.com/hooked',
  devices: [
    {
      name: 'only',
      containerEdits: {
        hooks: [{ hookName: 'createContainer', path: '/bin/touch', args: ['touch', `${directory}/hook-ran`] }],
      },
    },
  ],
});

describe.each(engineKinds)('services from a Compose file on the %s engine', (engine) => {
  let fixture: DaemonFixture;
  let networks: readonly NetworkNamespace[] = [];
  let directory: string;

  const api = (method: string, path: string, body?: unknown) => apiCallOk(fixture.daemon.socket, method, path, body);

  /** Creates the service of a Compose file with these keys, and removes it when the test ends. */
  async function deploy(name: string, ...keys: readonly string[]): Promise<unknown> {
    const has = (key: string) => keys.some((line) => line.startsWith(`${key}:`));
    const defaults = has('image') ? [] : ['image: busybox', ...(has('command') ? [] : ['command: sleep 86400'])];
    const lines = [...defaults, 'stop_grace_period: 1ms', ...keys];
    const text = `services:\n  ${name}:\n${lines.map((line) => `    ${line}\n`).join('')}`;
    const [service] = stackOf({ files: { 'compose.yaml': text } }).services;
    const created = await api('POST', '/services/create', service?.spec);
    onTestFinished(async () => void (await api('DELETE', `/services/shop_${name}`)));
    return created;
  }

  const tasksOf = async (name: string) =>
    (await api('GET', `/tasks?filters=${encodeURIComponent(JSON.stringify({ service: [`shop_${name}`] }))}`)) as Task[];

  /** Waits for running tasks, and returns the IDs of their containers. */
  async function running(name: string, count = 1): Promise<readonly string[]> {
    const probe = async () => {
      const tasks = await tasksOf(name);
      const failed = tasks.find(({ Status }) => /rejected|failed/.test(Status.State));
      const ids = tasks.flatMap(
        ({ Status }) => (Status.State === 'running' && Status.ContainerStatus?.ContainerID) || [],
      );
      return failed?.Status.Err ?? (ids.length >= count ? ids : undefined);
    };
    const result = await waitFor(`${name} is running`, probe, START_TIMEOUT_MS);
    return typeof result === 'string' ? expect.unreachable(result) : result;
  }

  const errorOf = (name: string) =>
    waitFor(`${name} has an error`, async () => (await tasksOf(name)).find(({ Status }) => Status.Err)?.Status.Err);

  async function inside(id: string | undefined, script: string): Promise<string> {
    const { stdout } = await fixture.daemon.docker(['exec', id ?? '', 'sh', '-c', script]);
    return stdout.trim().replaceAll(/\s+/g, ' ');
  }

  const prefixOf = (from: 'outside' | 'host') => (from === 'host' ? networks[0] : networks.at(-1))?.nsenterPrefix ?? [];

  /** Returns the response to an HTTP request to an address such as `127.0.0.1/80`, or nothing if there is none. */
  async function get(from: 'outside' | 'host', address: string): Promise<string> {
    const [program = '', ...args] = [...prefixOf(from), 'timeout', '5', 'bash', '-c', REQUEST, address];
    return (await run(program, args)).stdout.trim();
  }

  const waitForResponse = (from: 'outside' | 'host', address: string) =>
    waitFor(`${address} responds to ${from}`, async () => (await get(from, address)) === 'up');

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'ruche-cdi-'));
    await writeFile(join(directory, 'gpu.yaml'), cdiSpec(directory));
    await writeFile(join(directory, 'hooked.json'), JSON.stringify(hookSpec(directory)));
    await writeFile(join(directory, 'driver'), 'driver');
    networks = await NetworkNamespace.createBridged(1);
    const network = networks[0] ?? expect.unreachable('no network namespace');
    // The other host sends packets for 127.0.0.1 to the node, as an attacker on the LAN would.
    const attack = [
      'sysctl -wq net.ipv4.conf.all.route_localnet=1',
      `ip route add 127.0.0.1 via ${HOST}`,
      `ip -n ${network.name} address add 198.51.100.2/24 dev eth0`,
    ];
    await succeed('nsenter', [...prefixOf('outside').slice(1), 'sh', '-ec', attack.join('; ')]);
    fixture = await createDaemonFixture(engine, { network, configuration: { cdiDirectories: [directory] } });
    await fixture.daemon.initSwarm();
    for (const { name, ...rest } of stackOf({ files: { 'compose.yaml': 'services: {a: {image: a}}' } }).networks)
      await api('POST', '/networks/create', { ...('spec' in rest && rest.spec), Name: name });
  });
  afterAll(async () => {
    await fixture?.dispose();
    await networks.at(-1)?.dispose();
    await rm(directory, { recursive: true });
  });

  test(
    'opens /dev/fuse only with the device or a rule',
    skipUnless(existsSync('/dev/fuse'), 'requires FUSE'),
    async () => {
      await deploy('device', 'devices: [/dev/fuse]');
      await deploy('rule', 'device_cgroup_rules: ["c 10:229 rw"]');
      await deploy('capable', 'cap_add: [MKNOD]');
      await deploy('plain');
      const open = (path: string) => `(: <> ${path}) && echo opened || echo denied`;
      const createAndOpen = `if mknod /dev/own c 10 229; then ${open('/dev/own')}; else echo missing; fi`;
      expect(await inside((await running('device'))[0], `test -c /dev/fuse && ${open('/dev/fuse')}`)).toBe('opened');
      expect(await inside((await running('rule'))[0], createAndOpen)).toBe('opened');
      expect(await inside((await running('capable'))[0], createAndOpen)).toBe('denied');
      // A task in a user namespace cannot even create the file.
      const plainOutcome = engine === 'embedded' ? 'missing' : 'denied';
      expect(await inside((await running('plain'))[0], createAndOpen)).toBe(plainOutcome);
    },
  );

  test('reports a device that no node has', async () => {
    const created = await deploy('missing', 'devices: [/dev/ttyUSB77]');
    expect(created).toMatchObject({ Warnings: [expect.stringContaining('no node has the device /dev/ttyUSB77')] });
    expect(await errorOf('missing')).toBe('no suitable node (missing device /dev/ttyUSB77 on 1 node)');
  });

  const canRunPrivileged = appliesIf(
    engine === 'embedded' || HAS_ALL_CAPABILITIES,
    'a Docker Engine needs all capabilities to run a privileged container',
  );

  test('gives a privileged service all capabilities and devices', canRunPrivileged, async () => {
    await deploy('privileged', 'privileged: true');
    const [id] = await running('privileged');
    expect(await inside(id, 'mount -t tmpfs none /tmp && ls /dev/kmsg')).toBe('/dev/kmsg');
    expect(await inside(id, 'readlink /proc/self/ns/pid')).not.toBe(await readlink('/proc/self/ns/pid'));
  });

  test("shares the node's namespaces and unmasks /proc, without adding capabilities", async () => {
    await deploy('shared', 'pid: host', 'ipc: host', 'security_opt: [systempaths=unconfined]');
    const [shared] = await running('shared');
    expect(await inside(shared, 'mount -t tmpfs none /tmp || echo denied')).toBe('denied');
    for (const namespace of ['/proc/self/ns/pid', '/proc/self/ns/ipc'])
      expect(await inside(shared, `readlink ${namespace}`)).toBe(await readlink(namespace));
    const marker = await mkdtemp('/dev/shm/ruche-');
    onTestFinished(() => rm(marker, { recursive: true }));
    expect(await inside(shared, `ls -d ${marker}; grep -c " /proc/" /proc/mounts`)).toBe(`${marker} 0`);
  });

  test('limits the CPU set and the swap', async () => {
    await deploy('limited', 'cpuset: "0"', 'mem_limit: 64m', 'memswap_limit: 96m', 'ipc: none');
    const [id] = await running('limited');
    const swap =
      'cd /sys/fs/cgroup; cat memory/memory.memsw.limit_in_bytes || echo $(($(cat memory.swap.max) + $(cat memory.max)))';
    expect(await inside(id, 'grep Cpus_allowed_list /proc/1/status')).toBe('Cpus_allowed_list: 0');
    expect(await inside(id, swap)).toBe(String(96 * 2 ** 20));
    expect(await inside(id, 'grep -c /dev/shm /proc/mounts')).toBe('0');
  });

  test('PostgreSQL sees its shm_size', requiresPostgres, async () => {
    await importPostgres(fixture.daemon.socket, 'postgres:15');
    await deploy('db', 'image: postgres:15', 'shm_size: 256mb');
    const [id = ''] = await running('db');
    const query = "select substring(pg_read_file('/proc/self/mounts') from '/dev/shm [^ ]+ [^ ]*size=([0-9]+k)')";
    const probe = async () =>
      (await fixture.daemon.docker(['exec', id, 'psql', '-Atc', query])).stdout.trim() || undefined;
    expect(await waitFor('PostgreSQL answers', probe, START_TIMEOUT_MS)).toBe('262144k');
  });

  test('a port on one address cannot be reached elsewhere, even after a restart of the daemon', async () => {
    await deploy('web', SERVE, 'ports: ["127.0.0.1:5432:80", "198.51.100.2:5433:80", "8080:80"]');
    await running('web');
    const expectIsolation = async () => {
      await waitForResponse('outside', `${HOST}/8080`);
      await waitForResponse('host', '127.0.0.1/5432');
      await waitForResponse('outside', '198.51.100.2/5433');
      const attempts = [`${HOST}/5432`, '127.0.0.1/5432', `${HOST}/5433`].map((address) => get('outside', address));
      expect(await Promise.all([...attempts, get('host', `${HOST}/5432`)])).toEqual(['', '', '', '']);
    };
    await expectIsolation();
    await fixture.daemon.kill();
    await fixture.daemon.launch();
    // A new port proves that the new daemon has written its rules.
    await deploy('later', SERVE, 'ports: [{target: 80, published: 8081, mode: host}]');
    await waitForResponse('outside', `${HOST}/8081`);
    await expectIsolation();
  });

  test('a loopback port without an overlay network is private, or its task is rejected', async () => {
    await deploy('bridged', SERVE, 'network_mode: bridge', 'ports: ["127.0.0.1:5434:80"]');
    const outcome = await waitFor(
      'the task is running or rejected',
      async () => (await tasksOf('bridged')).find(({ Status }) => /running|rejected/.test(Status.State))?.Status,
      START_TIMEOUT_MS,
    );
    if (engine === 'docker' && outcome.State === 'rejected') expect(outcome.Err).toContain('upgrade to Docker 28');
    else await waitForResponse('host', '127.0.0.1/5434');
    expect(await get('outside', '127.0.0.1/5434')).toBe('');
  });

  const onEmbedded = appliesIf(engine === 'embedded', 'the node publishes this range in the same way on both engines');

  test('publishes a range of 10,000 ports in the routing mesh, and updates its service', onEmbedded, async () => {
    const range = '0.0.0.0:10000-19999:10000-19999';
    await deploy(
      'range',
      SERVE.replace('exec httpd', 'httpd -p 10053 -h /tmp; exec httpd -p 19999'),
      `ports: ["${range}"]`,
    );
    await running('range');
    await waitForResponse('host', '127.0.0.1/19999');
    // The node's DNS server uses this port on its own address.
    await waitForResponse('host', '127.0.0.1/10053');
    expect(await get('outside', `${HOST}/19999`)).toBe('up');
    await fixture.daemon.dockerOk(['service', 'update', '--detach', '--label-add', 'a=b', 'shop_range']);
    expect(await fixture.daemon.dockerOk(['service', 'inspect', '-f', '{{len .Endpoint.Ports}}', 'shop_range'])).toBe(
      '10000',
    );
    expect(fixture.daemon.output).not.toMatch(/quarantined|failed to configure netd/);
  });

  test('publishes a range of 10,000 ports on one address', async () => {
    const serve = SERVE.replace('exec httpd', 'exec httpd -p 29999');
    await deploy('private', serve, 'ports: ["127.0.0.1:20000-29999:20000-29999"]');
    await running('private');
    await waitForResponse('host', '127.0.0.1/29999');
    expect(await get('outside', `${HOST}/29999`)).toBe('');
  });

  test('gives each task exactly the GPU that it was assigned', async () => {
    const reservation = 'resources: {reservations: {devices: [{capabilities: [gpu], count: 1}]}}';
    await deploy('model', 'environment: [GPU=all]', `deploy: {replicas: 3, ${reservation}}`);
    const script = 'echo $GPU /dev/gpu*; head -c 3 /dev/gpu$GPU | wc -c; cat /lib/driver';
    const seen = await Promise.all((await running('model', 2)).map((id) => inside(id, script)));
    expect(seen.sort()).toEqual(['0 /dev/gpu0 3 driver', '1 /dev/gpu1 3 driver']);
    expect(await errorOf('model')).toBe('no suitable node (insufficient resources on 1 node)');
  });

  test('runs the hooks of a CDI device, or reports that the engine cannot', async () => {
    await deploy('hooked', 'devices: [example.com/hooked=only]');
    // The private Docker Engine does not know this test's directory, even if it supports CDI.
    if (engine === 'docker') expect(await errorOf('hooked')).toMatch(/cdi/i);
    else {
      await running('hooked');
      expect(await readFile(join(directory, 'hook-ran'), 'utf8')).toBe('');
    }
  });
});
