import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdir, mkdtemp, readFile, rm, statfs } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { importBusybox } from '../../support/busybox.ts';
import { run, succeed, waitFor } from '../../support/command.ts';
import { Daemon } from '../../support/daemon.ts';
import { type Dockerd, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { engineKinds, runUntilStopped } from '../../support/engines.ts';
import { member } from '../../support/images/archive.ts';
import { TestRegistry } from '../../support/images/registry.ts';
import { buildLayer } from '../../support/images/store.ts';
import { NetworkNamespace } from '../../support/network-namespace.ts';
import { suspendProcess } from '../../support/suspend.ts';
import { HEARTBEAT_PERIODS } from '../../support/timing.ts';

const MIB = 1024 * 1024;
/** With the default thresholds, pressure begins below 20 MiB and ends at 30 MiB. */
const DISK_BYTES = 200 * MIB;
const TIMEOUT_MS = 90_000;
const METRICS_PORT = 9323;

describe.each(engineKinds)('disk pressure with the %s engine', (engine) => {
  describe('on a worker', engine === 'docker' ? requiresDockerd : {}, () => {
    const cleanups: Array<() => Promise<unknown>> = [];
    let manager: Daemon;
    let worker: Daemon;
    let workerNetwork: NetworkNamespace;
    /** The small file system that holds the worker's images. */
    let disk: string;
    /** The image references by tag. `pinned` has a digest, as the CLI adds by default. */
    const images = new Map<string, string>();

    const docker = (...args: string[]) => manager.dockerOk(args);
    const tasks = (service: string) =>
      docker('service', 'ps', '--no-trunc', '--format', '{{.Node}} {{.CurrentState}} {{.Error}}', service);
    const waitForTask = (service: string, pattern: RegExp) =>
      waitFor(`a task of ${service} matches ${pattern}`, async () => pattern.test(await tasks(service)), TIMEOUT_MS);
    const create = (name: string, image: string, ...options: string[]) =>
      docker('service', 'create', '-d', '--no-resolve-image', '--name', name, ...options, image, ...runUntilStopped());
    const onWorker = ['--constraint', 'node.role==worker'];
    const hasImage = async (image: string) => (await worker.get(`/images/${image}/json`)).status === 200;
    const workerRow = () =>
      docker('node', 'ls', '-f', 'role=worker', '--format', '{{.Status}} {{.Availability}} {{.EngineVersion}}');
    const waitForPressure = (expected: boolean) =>
      waitFor(
        `disk pressure is ${expected}`,
        async () => (await workerRow()).endsWith('(disk pressure)') === expected,
        TIMEOUT_MS,
      );

    async function leaveFree(bytes: number): Promise<void> {
      const { bavail, bsize } = await statfs(disk);
      const length = bavail * bsize - bytes;
      await succeed('fallocate', ['-l', String(length), join(disk, `ballast-${randomBytes(4).toString('hex')}`)]);
    }
    const freeSpace = () => succeed('find', [disk, '-maxdepth', '1', '-name', 'ballast-*', '-delete']);

    async function mountDisk(path: string): Promise<void> {
      await mkdir(path, { recursive: true });
      await succeed('mount', ['-t', 'tmpfs', '-o', `size=${DISK_BYTES},mode=700`, 'ruche-pressure', path]);
      disk = path;
    }

    /** Makes the test registry reachable on the worker's loopback interface, where it needs no TLS. */
    async function relayRegistry(registry: TestRegistry, directory: string): Promise<void> {
      const stop = new AbortController();
      cleanups.push(async () => stop.abort());
      const socket = join(directory, 'registry.sock');
      const port = registry.host.split(':')[1];
      const relay = (prefix: readonly string[], ...ends: string[]) =>
        spawn('setpriv', ['--pdeathsig', 'KILL', ...prefix, 'socat', ...ends], { stdio: 'ignore' });
      const relays = [
        relay([], `UNIX-LISTEN:${socket},fork`, `TCP:${registry.host}`),
        relay(workerNetwork.nsenterPrefix, `TCP-LISTEN:${port},bind=127.0.0.1,fork`, `UNIX-CONNECT:${socket}`),
      ];
      stop.signal.addEventListener('abort', () => relays.map((child) => child.kill()));
      await waitFor(
        'the registry is reachable',
        async () => (await fetchOnWorker(`${registry.host}/v2/`)).status === 0,
      );
    }

    function fetchOnWorker(url: string) {
      const [program = '', ...args] = workerNetwork.nsenterPrefix;
      return run(program, [...args, 'curl', '-s', '--noproxy', '*', `http://${url}`]);
    }

    beforeAll(async () => {
      const networks = await NetworkNamespace.createBridged(2);
      for (const network of networks) cleanups.push(() => network.dispose());
      const [managerNetwork, second] = networks;
      if (managerNetwork === undefined || second === undefined) throw new Error('expected two networks');
      workerNetwork = second;
      const directory = await mkdtemp(join(tmpdir(), 'ruche-e2e-pressure-'));
      cleanups.push(() => rm(directory, { recursive: true, force: true }));
      let dockerd: Dockerd | undefined;
      if (engine === 'embedded') await mountDisk(join(directory, 'state'));
      else {
        // Only the engine's directory is small, so that the test shows that it is monitored too.
        const started = await startDockerd('pressure', workerNetwork, { prepareDataRoot: mountDisk });
        dockerd = started;
        cleanups.push(() => started.stop());
      }
      manager = await Daemon.start({
        engine: 'embedded',
        network: managerNetwork,
        configuration: { hostname: 'manager' },
      });
      cleanups.push(() => manager.dispose());
      const configuration = { hostname: 'worker', metricsAddress: String(METRICS_PORT) };
      worker = await Daemon.start({
        engine,
        directory,
        network: workerNetwork,
        configuration,
        ...(dockerd && { dockerSocket: dockerd.socket }),
      });
      cleanups.push(async () => {
        await freeSpace();
        await worker.clean();
        await worker.stop();
        if (engine === 'embedded') await succeed('umount', [disk]);
        await worker.dispose();
      });
      for (const daemon of [manager, worker]) await importBusybox(daemon);
      await manager.initSwarm();
      await docker('swarm', 'update', '--task-history-limit', '0');
      await worker.dockerOk([
        'swarm',
        'join',
        '--token',
        await docker('swarm', 'join-token', '-q', 'worker'),
        manager.address,
      ]);

      const registry = await TestRegistry.start();
      cleanups.push(() => registry.stop());
      const busybox = { ...member('bin/busybox'), mode: 0o755, body: await readFile('/bin/busybox') };
      const programs = ['sh', 'sleep', 'echo'].map((name) => member(`bin/${name} -> busybox`));
      for (const tag of ['pinned', 'v1', 'v2', 'v3', 'manual']) {
        const { digest } = registry.addImage(tag, [
          buildLayer([busybox, ...programs, { ...member('version'), body: Buffer.from(tag) }]),
        ]);
        images.set(tag, `${registry.host}/app:${tag}${tag === 'pinned' ? `@${digest}` : ''}`);
      }
      await relayRegistry(registry, directory);
    }, 240_000);

    afterAll(async () => {
      const errors: unknown[] = [];
      for (const cleanup of cleanups.reverse()) await cleanup().catch((error: unknown) => errors.push(error));
      expect(errors).toEqual([]);
    }, 180_000);

    test('removes only its build cache, past logs and the unused images that it pulled for tasks', async () => {
      const image = (tag: string) => images.get(tag) ?? '';
      await worker.dockerOk(['pull', image('manual')]);
      await create('app', image('manual'), ...onWorker);
      const runsOnly = (tag: string) =>
        waitFor(
          `only ${tag} has a container`,
          async () =>
            (await worker.dockerOk(['ps', '-a', '--no-trunc', '--format', '{{.Image}} {{.State}}'])) ===
            `${image(tag)} running`,
          TIMEOUT_MS,
        );
      await runsOnly('manual');
      await docker('service', 'update', '-d', '--update-monitor', '1ms', 'app');
      for (const tag of ['pinned', 'v1', 'v2', 'v3']) {
        await docker('service', 'update', '-d', '--no-resolve-image', '--image', image(tag), 'app');
        await runsOnly(tag);
        const state = () => docker('service', 'inspect', '--format', '{{.UpdateStatus.State}}', 'app');
        await waitFor('the update has completed', async () => (await state()) === 'completed', TIMEOUT_MS);
      }
      // The list of pulled images must survive a restart.
      await worker.stop();
      await worker.launch();
      for (const tag of ['pinned', 'v1']) expect(await hasImage(image(tag)), tag).toBe(true);
      const hasBuildCache = async () => (await worker.dockerOk(['system', 'df'])).match(/Build Cache +1/) !== null;
      if (engine === 'embedded') {
        const input = 'FROM busybox\nWORKDIR /new\n';
        await worker.docker(['build', '-t', 'built', '-'], { input, env: { DOCKER_BUILDKIT: '0' } });
        expect(await hasBuildCache()).toBe(true);
      }
      const keepsLogs = async () =>
        !(await fetchOnWorker(`127.0.0.1:${METRICS_PORT}/metrics`)).stdout.includes('\nruche_retained_logs 0\n');
      expect(await keepsLogs()).toBe(true);
      await leaveFree(10 * MIB);
      await waitFor('the unused image is removed', async () => !(await hasImage(image('v1'))), TIMEOUT_MS);
      expect(await hasImage(image('pinned'))).toBe(false);
      await waitForPressure(true);
      expect(await hasBuildCache()).toBe(false);
      // With a Docker Engine, the logs of past tasks are on another file system than the full one.
      if (engine === 'embedded') await waitFor('past logs are deleted', async () => !(await keepsLogs()), TIMEOUT_MS);
      else expect(await keepsLogs()).toBe(true);
      expect(await hasImage('built')).toBe(engine === 'embedded');
      for (const kept of [image('v2'), image('v3'), image('manual'), 'busybox:latest'])
        expect(await hasImage(kept), kept).toBe(true);
      expect(await tasks('app')).toMatch(/^worker Running/);
    });

    test('reports the pressure and accepts no new tasks until it ends', async () => {
      expect(await workerRow()).toMatch(/^Ready Active \S+ \(disk pressure\)$/);
      const reason = `disk pressure: the file system of ${disk} is almost out of space`;
      expect(await docker('node', 'inspect', '--format', '{{.Status.Message}}', 'worker')).toContain(reason);
      expect((await fetchOnWorker(`127.0.0.1:${METRICS_PORT}/metrics`)).stdout).toContain('\nruche_disk_pressure 1\n');
      await create('late', 'busybox', ...onWorker);
      await waitForTask('late', /Pending .*disk pressure on 1 node/);
      expect(
        await succeed(process.execPath, ['dist/ruche.mjs', 'explain', 'late', '--socket', manager.socket]),
      ).toContain(reason);
      await freeSpace();
      await waitForPressure(false);
      await waitForTask('late', /^worker Running/);
    });

    test('gives up a task that it cannot start, so that another node runs it', async () => {
      // The task is assigned before the worker can notice that its disk is full.
      await docker('node', 'update', '--availability', 'pause', 'manager');
      await docker('swarm', 'update', '--task-history-limit', '5', '--dispatcher-heartbeat', HEARTBEAT_PERIODS.longest);
      await worker.stop();
      await worker.launch();
      await waitFor('the worker is ready', async () => (await workerRow()).startsWith('Ready'), TIMEOUT_MS);
      await suspendProcess(worker.pid);
      try {
        await create('stuck', 'busybox', '--restart-delay', '1s');
        await waitForTask('stuck', /^worker Assigned/);
        await docker('node', 'update', '--availability', 'active', 'manager');
        await leaveFree(0);
      } finally {
        process.kill(worker.pid, 'SIGCONT');
      }
      await waitForTask('stuck', /^manager Running/m);
      expect(await tasks('stuck')).toMatch(/^worker (Shutdown|Rejected|Failed) .*(disk pressure|no space left)/m);
    });
  });
});
