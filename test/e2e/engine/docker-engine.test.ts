import { Readable } from 'node:stream';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { DockerEngine, EngineConnection, parseEngineAddress } from '../../../src/engine/docker/index.ts';
import { onlyImage } from '../../../src/engine/embedded/images/index.ts';
import { apiCallOk } from '../../support/api-call.ts';
import { importImages } from '../../support/busybox.ts';
import { run, succeed } from '../../support/command.ts';
import { type Dockerd, requiresDockerd, startDockerd } from '../../support/dockerd.ts';
import { engineSuite } from '../../support/engine/contract/suite.ts';

const open = (dockerd: Dockerd, deadlines = {}) => {
  const connection = new EngineConnection(parseEngineAddress(`unix://${dockerd.socket}`));
  return DockerEngine.connect(connection, AbortSignal.timeout(20_000), deadlines);
};

describe('on Debian 20.10', requiresDockerd, () => {
  engineSuite({
    name: 'docker',
    image: 'busybox:latest',
    start: async () => {
      const dockerd = await startDockerd('suite');
      return { engine: await open(dockerd), reopen: () => open(dockerd), end: () => dockerd.stop() };
    },
  });
});

describe('a Docker Engine, also one that fails', requiresDockerd, () => {
  let dockerd: Dockerd;
  const signal = () => AbortSignal.timeout(30_000);
  beforeAll(async () => {
    dockerd = await startDockerd('fails');
  });
  afterAll(() => dockerd?.stop());

  test('one that hangs is told from one that answers by its deadline', async () => {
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

  test('one that crashes ends the watch, is unreachable, and is driven again once it is back', async () => {
    const engine = await open(dockerd);
    const watch = engine.watch(signal())[Symbol.asyncIterator]();
    expect((await watch.next()).value).toBe('listening');
    const ends = expect(watch.next()).rejects.toMatchObject({ code: 'engine-connection-lost', kind: 'unavailable' });
    await dockerd.crash();
    await ends;
    await expect(engine.describe(signal())).rejects.toMatchObject({ code: 'engine-unreachable', kind: 'unavailable' });
    await dockerd.restart();
    expect((await engine.describe(signal())).Engine?.EngineVersion).toMatch(/^20\.10\./);
    await engine.close();
  });

  test('an image goes out and comes in as an archive', async () => {
    const engine = await open(dockerd);
    await apiCallOk(dockerd.socket, 'POST', '/images/busybox:latest/tag?repo=travels&tag=1');
    const archive: Uint8Array[] = [];
    for await (const piece of engine.saveImage('travels:1', signal())) archive.push(piece);
    await apiCallOk(dockerd.socket, 'DELETE', '/images/travels:1');
    await engine.loadImages(Readable.from(archive), signal());
    expect(await engine.findImage('travels:1', signal())).toEqual(await engine.findImage('busybox:latest', signal()));
    const unknown = engine.saveImage('no-such-image:1', signal()).next();
    await expect(unknown).rejects.toMatchObject({ kind: 'notFound' });
    await expect(engine.loadImages(Readable.from([Buffer.from('no archive')]), signal())).rejects.toThrow();
    await engine.close();
  });

  test('what is left of its archive when nothing but the id is believed is the same image to it', async () => {
    const engine = await open(dockerd);
    await importImages(dockerd, { 'by-id:1': ['LABEL by=id'] });
    const { id } = (await engine.findImage('by-id:1', signal())) ?? expect.unreachable();
    const saved = (await Array.fromAsync(engine.saveImage(id, signal()))).map((piece) => Buffer.from(piece));
    await apiCallOk(dockerd.socket, 'DELETE', `/images/${id}`);
    await engine.loadImages(await onlyImage(id, () => Readable.from(saved)), signal());
    expect(await engine.findImage(id, signal())).toMatchObject({ id });
    await engine.close();
  });

  test('an image that was packed on this machine runs there, as the user that it names', async () => {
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
    expect([stdout, stderr]).toEqual([
      '# A lab: several hosts on one machine\n',
      expect.stringMatching(/create \/b: Permission denied/),
    ]);
  });

  test('a field that its API is too old for is refused by name', async () => {
    const engine = await open(dockerd);
    const Healthcheck = { Test: ['CMD', 'true'], StartInterval: 1_000_000_000 };
    const made = engine.createContainer('late', { Image: 'busybox:latest', Healthcheck }, { signal: signal() });
    await expect(made).rejects.toMatchObject({
      code: 'engine-field-too-old',
      message: expect.stringContaining('Healthcheck.StartInterval needs Docker Engine API 1.44'),
    });
    expect(await engine.inspectContainer('late', signal())).toBeUndefined();
    await engine.close();
  });

  test('a container’s health is told as it changes', async () => {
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

  test('a pull without a way out says what the engine says', async () => {
    const engine = await open(dockerd);
    const pulled = engine.pullImage('registry.invalid/nothing:1', { signal: signal() });
    await expect(pulled).rejects.toMatchObject({ message: expect.stringContaining('registry.invalid') });
    await engine.close();
  });

  test('one that is in swarm mode is refused with the way out', async () => {
    const plain = new EngineConnection(parseEngineAddress(dockerd.socket));
    const body = { ListenAddr: '127.0.0.1:23770', AdvertiseAddr: '127.0.0.1' };
    await plain.call({ method: 'POST', path: '/swarm/init', body, timeoutMs: 30_000, signal: signal() });
    await expect(open(dockerd)).rejects.toMatchObject({
      code: 'engine-in-swarm-mode',
      message: expect.stringContaining('docker swarm leave'),
    });
    await plain.close();
  });
});
