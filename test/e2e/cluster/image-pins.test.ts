// One image for each version of a service, on hosts that each have their own image store. A registry is relayed
// to the loopback address of some hosts, so that a test decides which of them can reach it.
import { spawn } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import type { ClusterStatus } from '../../../src/contract/cluster.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importImages, rootArchive } from '../../support/busybox.ts';
import { succeed, waitFor } from '../../support/command.ts';
import { requiresDockerd } from '../../support/dockerd.ts';
import { sendRegistryError, TestRegistry } from '../../support/images/registry.ts';
import { LabSwarm } from '../../support/lab-swarm.ts';
import { SHORT_WAIT_FLAGS } from '../../support/short-waits.ts';
import { engineIndependent } from '../../support/skip.ts';

const patiently = { interval: 500 };
const QUICK = `--stop-signal KILL --update-parallelism 0 --rollback-parallelism 0 ${SHORT_WAIT_FLAGS}`;

for (const engine of ['embedded', 'docker'] as const)
  describe(`with the ${engine} engine`, engine === 'docker' ? requiresDockerd : {}, () => {
    let swarm: LabSwarm;
    let directory: string;

    const dockerOn = (host: string, line: string) =>
      succeed('docker', ['-H', `unix://${swarm.socketOf(host)}`, ...line.split(' ')]);
    const docker = (line: string) => dockerOn('node1', line);
    const create = (name: string, options: string, image: string) =>
      docker(`service create -dq --name ${name} ${QUICK} ${options} ${image} sleep 999`);
    const errorsOf = (name: string) =>
      docker(`service ps --no-trunc -f desired-state=running --format {{.Error}} ${name}`);
    const build = (host: string, image: string, version: string) =>
      importImages({ socket: swarm.socketOf(host) }, { [image]: [`LABEL version=${version}`] });
    const problems = async () => {
      const { Services } = (await apiCallOk(swarm.socketOf('node1'), 'GET', '/ruche/v1/status')) as ClusterStatus;
      return Services.Unconverged.map(({ Problem }) => Problem?.Message).join('\n');
    };

    /** Waits until the service's containers on all hosts have these versions, which come from their images' labels. */
    async function expectVersions(name: string, expected: string): Promise<void> {
      const line = `ps -f label=com.docker.swarm.service.name=${name} --format {{.Label\t"version"}}`;
      const versions = async () => {
        const lists = await Promise.all(swarm.hosts.map((host) => dockerOn(host, line).catch(() => '')));
        return lists.join(' ').split(/\s+/).filter(Boolean).sort().join(' ');
      };
      await expect.poll(versions, patiently).toBe(expected);
    }

    const waitForUpdate = (name: string, state = 'completed') =>
      expect
        .poll(() => docker(`service inspect -f {{with\t.UpdateStatus}}{{.State}}{{end}} ${name}`), patiently)
        .toBe(state);

    /** Starts a registry that these hosts reach at a port of their loopback address. */
    async function startRegistry(port: number, hosts: readonly string[]) {
      const registry = await TestRegistry.start();
      const socket = join(directory, `${port}.sock`);
      const relay = (...command: string[]) =>
        spawn('setpriv', ['--pdeathsig', 'KILL', ...command], { stdio: 'ignore' });
      const relays = [
        relay('socat', `UNIX-LISTEN:${socket},fork`, `TCP:${registry.host}`),
        ...hosts.map((host) =>
          relay(
            ...swarm.nsenterPrefix(host),
            'socat',
            `TCP-LISTEN:${port},bind=127.0.0.1,fork,reuseaddr`,
            `UNIX-CONNECT:${socket}`,
          ),
        ),
      ];
      onTestFinished(async () => {
        for (const child of relays) child.kill();
        await registry.stop();
      });
      const behavior = { delayMs: 0, isBroken: false, held: undefined as Array<() => void> | undefined };
      const delayed = new WeakSet<object>();
      registry.intercept = (request, response) => {
        if (request.url === '/v2/') return response.end('{}') !== undefined;
        if (behavior.isBroken) return sendRegistryError(response, 500, 'UNKNOWN', 'out of order');
        if (!request.url?.includes('/manifests/') || delayed.has(request)) return false;
        delayed.add(request);
        const resume = () => registry.handle(request, response);
        if (behavior.held === undefined) setTimeout(resume, behavior.delayMs);
        else behavior.held.push(resume);
        return true;
      };
      for (const host of hosts) {
        const [program = '', ...args] = [
          ...swarm.nsenterPrefix(host),
          'curl',
          '-sf',
          '--noproxy',
          '*',
          `127.0.0.1:${port}/v2/`,
        ];
        await waitFor('the registry responds', () => succeed(program, args).catch(() => undefined));
      }
      const layer = await rootArchive();
      const publish = (version: string) =>
        registry.addImage('latest', [{ blob: gzipSync(layer), plain: layer }], undefined, { Labels: { version } });
      const lookups = () => registry.requests.filter(({ path }) => path.includes('/manifests/')).length;
      return { image: `127.0.0.1:${port}/app:latest`, publish, behavior, lookups };
    }

    beforeAll(async () => {
      directory = await mkdtemp(join(tmpdir(), 'ruche-pins-'));
      const flags = engine === 'docker' ? ['--engine', 'docker'] : ['--separate-images'];
      // The test of a leader change does not depend on the engine.
      const hosts = engine === 'docker' ? { managers: 1, workers: 1 } : { managers: 3, workers: 1 };
      swarm = await LabSwarm.up(`pins-${process.pid}`, hosts, ...flags);
    });
    afterEach(async () => {
      const services = await docker('service ls -q');
      if (services !== '') await docker(`service rm ${services.replaceAll('\n', ' ')}`);
    });
    afterAll(async () => {
      await swarm?.down();
      await rm(directory, { recursive: true });
    });

    const everywhere = (version: string) => swarm.hosts.map(() => version).join(' ');
    const worker = () => swarm.workers[0] ?? '';

    test('a rebuilt tag reaches all replicas with --force, and with nothing else', async () => {
      await build(worker(), 'app:1', 'stale');
      await build('node1', 'app:1', 'monday');
      await create('web', '--no-resolve-image --replicas 2 --constraint node.role==worker', 'app:1');
      await expectVersions('web', 'monday monday');
      expect(await docker('service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} web')).toBe('app:1');
      await build(swarm.managers.at(-1) ?? '', 'app:1', 'tuesday');
      await docker('service update -d --constraint-rm node.role==worker --replicas 4 web');
      await expectVersions('web', 'monday monday monday monday');
      await docker('service update -d --env-add A=1 web');
      await waitForUpdate('web');
      await dockerOn(worker(), `kill ${(await dockerOn(worker(), 'ps -q')).split('\n')[0]}`);
      await expectVersions('web', 'monday monday monday monday');
      await docker('service update -d --force web');
      await expectVersions('web', 'tuesday tuesday tuesday tuesday');
      await waitForUpdate('web');
      await docker('service rollback -d web');
      await expectVersions('web', 'monday monday monday monday');
    });

    test('a global job runs the pinned image on a node with a stale tag', engineIndependent(engine), async () => {
      await build(worker(), 'job:1', 'stale');
      await build('node1', 'job:1', 'fresh');
      await docker(
        'service create -dq --name job --no-resolve-image --stop-signal KILL --mode global-job job:1 sleep 999',
      );
      await expectVersions('job', everywhere('fresh'));
      expect(await docker('ps -f name=job --format {{.Image}}')).toBe('job:1');
    });

    test("a registry's image replaces a local build in no mode of stack deploy, until the name is pulled", async () => {
      const { image, publish, lookups } = await startRegistry(5001, swarm.hosts);
      publish('registry');
      await build('node1', image, 'local');
      const file = join(directory, 'stack.yml');
      const app = { image, command: ['sleep', '999'], stop_signal: 'KILL', deploy: { mode: 'global' } };
      await writeFile(file, JSON.stringify({ version: '3.8', services: { app } }));
      for (const mode of ['always', 'changed', 'never']) {
        await docker(`stack deploy --resolve-image ${mode} -c ${file} ${mode}`);
        await expectVersions(`${mode}_app`, everywhere('local'));
        await docker(`stack deploy --resolve-image ${mode} -c ${file} ${mode}`);
      }
      expect(lookups()).toBe(0);
      await docker(`pull ${image}`);
      await docker('service update -d --force --update-parallelism 0 --no-resolve-image never_app');
      await expectVersions('never_app', everywhere('registry'));
      await expectVersions('always_app', everywhere('local'));
    });

    test('a tag in a registry is pinned, a slow registry is waited for, and an outage is reported', async () => {
      const { image, publish, behavior } = await startRegistry(5002, swarm.hosts);
      publish('old');
      await create('pulled', '--no-resolve-image --constraint node.role==worker', image);
      await expectVersions('pulled', 'old');
      publish('new');
      await docker('service update -d --constraint-rm node.role==worker --replicas 2 pulled');
      await expectVersions('pulled', 'old old');
      behavior.held = [];
      await docker('service update -d --force --no-resolve-image pulled');
      await create('waiting', '--no-resolve-image', image);
      await expect.poll(() => errorsOf('waiting'), patiently).toContain(`waiting for the managers to resolve ${image}`);
      await expectVersions('pulled', 'old old');
      for (const resume of behavior.held) resume();
      behavior.held = undefined;
      await expectVersions('pulled', 'new new');
      await waitForUpdate('pulled');
      expect(await errorsOf('pulled')).toBe('');
      behavior.isBroken = true;
      await docker('service update -d --force --no-resolve-image pulled');
      await expect.poll(problems, patiently).toContain('keeps its previous image');
      await expect.poll(() => errorsOf('pulled'), patiently).toContain('keeps its previous image');
    });

    test.for([
      { pinner: 'the managers', port: 5006, options: '--no-resolve-image --constraint node.role==worker' },
      { pinner: 'the docker CLI', port: 5007, options: '--constraint node.role==worker' },
    ])(
      'a task moves without its registry, to a node that lacks the image that $pinner pinned',
      async ({ port, options }) => {
        const { image, publish, behavior } = await startRegistry(port, swarm.hosts);
        const version = `moved-${port}`;
        publish(version);
        await create('moving', options, image);
        await expectVersions('moving', version);
        const reference = await docker('service inspect -f {{.Spec.TaskTemplate.ContainerSpec.Image}} moving');
        expect(reference.includes('@sha256:')).toBe(!options.includes('--no-resolve-image'));
        behavior.isBroken = true;
        await docker(
          'service update -d --no-resolve-image --constraint-rm node.role==worker --constraint-add node.role==manager moving',
        );
        await waitForUpdate('moving');
        await expectVersions('moving', version);
        expect(await dockerOn(worker(), 'ps -q')).toBe('');
      },
    );

    test('nodes resolve a tag that no manager can, wait for its registry, and report what differs', async () => {
      const { image, publish, behavior } = await startRegistry(5003, swarm.workers);
      publish('old');
      await create('alone', '--no-resolve-image --constraint node.role==worker', image);
      await expectVersions('alone', 'old');
      publish('new');
      await docker('service scale -d alone=2');
      await expect.poll(problems, patiently).toContain('the replicas run different images');
      publish('newer');
      behavior.delayMs = 4_000;
      await docker('service update -d --force --no-resolve-image alone');
      await expect.poll(() => errorsOf('alone'), patiently).toContain(`waiting for the registry of ${image}`);
      await expectVersions('alone', 'newer newer');
      await waitForUpdate('alone');
      expect(await problems()).toBe('');
      behavior.isBroken = true;
      await docker('service update -d --force --no-resolve-image alone');
      await expect.poll(() => errorsOf('alone'), patiently).toContain('may be outdated');
    });

    test(
      'ruche.image.watch follows a tag, but not to a digest that was rolled back',
      engineIndependent(engine),
      async () => {
        const { image, publish, lookups } = await startRegistry(5004, swarm.hosts);
        publish('one');
        await create('watched', '--label ruche.image.watch=1s --constraint node.role==worker', image);
        await expectVersions('watched', 'one');
        publish('two');
        await expectVersions('watched', 'two');
        await waitForUpdate('watched');
        await docker('service rollback -d watched');
        await waitForUpdate('watched', 'rollback_completed');
        const before = lookups();
        await expect.poll(lookups, patiently).toBeGreaterThan(before + 4);
        await waitForUpdate('watched', 'rollback_completed');
        await expectVersions('watched', 'one');
        publish('three');
        await expectVersions('watched', 'three');
      },
    );

    if (engine === 'embedded')
      test('a new leader finishes a resolution that its predecessor began', async () => {
        const { image, publish, behavior } = await startRegistry(5005, swarm.hosts);
        publish('old');
        behavior.held = [];
        await create('orphan', '--no-resolve-image --replicas 2 --constraint node.role==worker', image);
        await expect.poll(() => behavior.held, patiently).not.toEqual([]);
        const leader = await swarm.leader();
        await swarm.kill(leader);
        publish('new');
        behavior.held = undefined;
        await expectVersions('orphan', 'new new');
        await swarm.start(leader);
        await swarm.waitUntilRejoined(leader);
      });
  });
