import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DockerEngine, EngineConnection, parseEngineAddress } from '../../../src/engine/docker/index.ts';
import { extractVerifiedImage } from '../../../src/images/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { type Dockerd, dockerdMajor, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { engineSuite } from '../../support/engine/contract/suite.ts';
import { appliesIf } from '../../support/skip.ts';

const open = (dockerd: Dockerd, deadlines = {}) => {
  const connection = new EngineConnection(parseEngineAddress(`unix://${dockerd.socket}`));
  return DockerEngine.connect(connection, AbortSignal.timeout(20_000), deadlines);
};

const major = await dockerdMajor();
const requiresOldEngine = appliesIf(major < 25, 'requires a Docker Engine before version 25');

describe('the Docker Engine from Debian', requiresDockerd, () => {
  engineSuite({
    name: 'docker',
    image: 'busybox:latest',
    start: async () => {
      const dockerd = await startDockerd('suite');
      return { engine: await open(dockerd), reopen: () => open(dockerd), stop: () => dockerd.stop() };
    },
  });
});

describe('Docker Engine client, including engine failures', requiresDockerd, () => {
  let dockerd: Dockerd;
  const signal = () => AbortSignal.timeout(30_000);
  beforeAll(async () => {
    dockerd = await startDockerd('fails');
  });
  afterAll(() => dockerd?.stop());

  test('reports a hung engine as unreachable after the deadline', async () => {
    const engine = await open(dockerd, { queryMs: 300 });
    await dockerd.halt();
    try {
      await expect(engine.describe(signal())).rejects.toMatchObject({
        code: 'engine-unreachable',
        kind: 'unavailable',
      });
    } finally {
      dockerd.resume();
      await engine.close();
    }
  });

  test('ends the watch when the engine crashes, and reconnects after it restarts', async () => {
    const engine = await open(dockerd);
    const watch = engine.watch(signal())[Symbol.asyncIterator]();
    expect((await watch.next()).value).toBe('listening');
    const watchFails = expect(watch.next()).rejects.toMatchObject({
      code: 'engine-connection-lost',
      kind: 'unavailable',
    });
    await dockerd.crash();
    await watchFails;
    await expect(engine.describe(signal())).rejects.toMatchObject({ code: 'engine-unreachable', kind: 'unavailable' });
    await dockerd.restart();
    expect((await engine.describe(signal())).Engine?.EngineVersion).toMatch(new RegExp(`^${major}\\.`));
    await engine.close();
  });

  test('saves and loads an image as an archive', async () => {
    const engine = await open(dockerd);
    await apiCallOk(dockerd.socket, 'POST', '/images/busybox:latest/tag?repo=travels&tag=1');
    const archive: Uint8Array[] = [];
    for await (const chunk of engine.saveImage('travels:1', signal())) archive.push(chunk);
    await apiCallOk(dockerd.socket, 'DELETE', '/images/travels:1');
    await engine.loadImages(Readable.from(archive), signal());
    expect(await engine.findImage('travels:1', signal())).toEqual(await engine.findImage('busybox:latest', signal()));
    const unknown = engine.saveImage('no-such-image:1', signal()).next();
    await expect(unknown).rejects.toMatchObject({ kind: 'notFound' });
    await expect(engine.loadImages(Readable.from([Buffer.from('no archive')]), signal())).rejects.toThrow();
    await engine.close();
  });

  test('loads an archive that was verified against its image ID as the same image', async () => {
    const engine = await open(dockerd);
    await importImages(dockerd, { 'by-id:1': ['LABEL by=id'] });
    const { id } = (await engine.findImage('by-id:1', signal())) ?? expect.unreachable();
    const saved = (await Array.fromAsync(engine.saveImage(id, signal()))).map((chunk) => Buffer.from(chunk));
    await apiCallOk(dockerd.socket, 'DELETE', `/images/${id}`);
    await engine.loadImages(await extractVerifiedImage(id, () => Readable.from(saved)), signal());
    expect(await engine.findImage(id, signal())).toMatchObject({ id });
    await engine.close();
  });

  test('runs an image built with "ruche image pack" as the configured user', async () => {
    const pack = [
      'image',
      'pack',
      'docs',
      '--at',
      '/docs',
      '--program',
      'sh',
      '--tag',
      'docs',
      '--change',
      'USER nobody',
    ];
    await succeed(process.execPath, ['dist/ruche.mjs', ...pack, '--socket', dockerd.socket]);
    const script = 'read -r title < /docs/architecture.md; echo "$title"; : > /tmp/a && : > /b';
    const { stdout, stderr } = await run('docker', ['run', '--rm', '--network=none', 'docs', 'sh', '-c', script], {
      env: { DOCKER_HOST: `unix://${dockerd.socket}` },
    });
    expect([stdout, stderr]).toEqual(['# Architecture\n', expect.stringMatching(/create \/b: Permission denied/)]);
  });

  test('rejects a field that requires a newer API version and names the field', requiresOldEngine, async () => {
    const engine = await open(dockerd);
    const Healthcheck = { Test: ['CMD', 'true'], StartInterval: 1_000_000_000 };
    const creating = engine.createContainer('late', { Image: 'busybox:latest', Healthcheck }, { signal: signal() });
    await expect(creating).rejects.toMatchObject({
      code: 'engine-field-too-old',
      message: expect.stringContaining('Healthcheck.StartInterval requires Docker Engine API 1.44'),
    });
    expect(await engine.inspectContainer('late', signal())).toBeUndefined();
    await engine.close();
  });

  test("reports changes of a container's health status", async () => {
    const engine = await open(dockerd);
    const watch = engine.watch(signal())[Symbol.asyncIterator]();
    expect((await watch.next()).value).toBe('listening');
    const Healthcheck = { Test: ['CMD', 'test', '-e', '/proc/1'], Interval: 100_000_000 };
    const create = { Image: 'busybox:latest', Cmd: ['sleep', '600'], Healthcheck, HostConfig: { NetworkMode: 'none' } };
    const id = await engine.createContainer('healthy', create, { signal: signal() });
    await engine.startContainer(id, signal());
    for (let next = await watch.next(); ; next = await watch.next()) {
      if (next.value !== 'listening' && next.value?.kind === 'healthChanged') break;
    }
    expect((await engine.inspectContainer(id, signal()))?.State.Health?.Status).toBe('healthy');
    await engine.removeContainer(id, signal());
    await engine.close();
  });

  test("returns the engine's error when the registry is unreachable", async () => {
    const engine = await open(dockerd);
    const pulled = engine.pullImage('registry.invalid/nothing:1', { signal: signal() });
    await expect(pulled).rejects.toMatchObject({ message: expect.stringContaining('registry.invalid') });
    await engine.close();
  });

  test('rejects an engine in swarm mode and explains how to leave it', async () => {
    const connection = new EngineConnection(parseEngineAddress(dockerd.socket));
    const body = { ListenAddr: '127.0.0.1:23770', AdvertiseAddr: '127.0.0.1' };
    await connection.call({ method: 'POST', path: '/swarm/init', body, timeoutMs: 30_000, signal: signal() });
    await expect(open(dockerd)).rejects.toMatchObject({
      code: 'engine-in-swarm-mode',
      message: expect.stringContaining('docker swarm leave'),
    });
    await connection.close();
  });
});
