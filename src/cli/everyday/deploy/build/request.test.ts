// @slow

import { mkdir, mkdtemp, rm, symlink, utimes, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { skipUnless } from '../../../../../test/support/skip.ts';
import { uploadTo } from '../../../../client/index.ts';
import type { StackBuild } from '../../../../compose/index.ts';
import { type BuildOptions, parseBuildOptions } from '../../../../engine/embedded/build/options.ts';
import { type BuildSecrets, receiveSecrets } from '../../../../engine/embedded/build/secrets.ts';
import { assembleChunks, type ChunkStore, type Digest, selectRegistryAuth } from '../../../../images/index.ts';
import { BARE_HEADER, encodeHeader, readTar } from '../../../../images/tar/index.ts';
import { chooseBuilder } from './builder.ts';
import { ContextReader } from './context-reader.ts';
import { BuildLog } from './log.ts';
import { requestBuild } from './request.ts';

/** Creates a context with these files, and a daemon that decodes builds as the embedded engine does. */
async function setUp(files: Record<string, string>, components = ['Ruche']) {
  const Version = '0.5.0';
  const directory = await mkdtemp(join(tmpdir(), 'ruche-request-'));
  const context = join(directory, 'context');
  for (const [name, content] of Object.entries({ Dockerfile: 'FROM a', ...files })) {
    await mkdir(dirname(join(context, name)), { recursive: true });
    await writeFile(join(context, name), content, { mode: 0o755 });
  }
  const seen: { files: Record<string, string>; options?: BuildOptions; secrets?: BuildSecrets; logins?: string } = {
    files: {},
  };
  const cache = { isSupported: true, chunks: new Map<Digest, Buffer>(), receivedBytes: 0 };
  const store: ChunkStore = {
    read: async (digest) => cache.chunks.get(digest),
    keep: async (digest, bytes) => {
      cache.chunks.set(digest, bytes);
      cache.receivedBytes += bytes.length;
    },
  };
  const socket = join(directory, 'api.sock');
  const server = createServer(async (request, response) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost');
    if (pathname === '/version')
      return void response.end(
        JSON.stringify({ Os: 'linux', Components: components.map((Name) => ({ Name, Version })) }),
      );
    if (pathname === '/build/chunks') {
      const { Digests } = (await json(request)) as { Digests: Digest[] };
      const Present = Digests.filter((digest) => cache.chunks.has(digest));
      return void response.writeHead(cache.isSupported ? 200 : 404).end(JSON.stringify({ Present }));
    }
    response.flushHeaders();
    const emit = (line: object) => response.write(`${JSON.stringify(line)}\r\n`);
    try {
      const options = parseBuildOptions(searchParams);
      const { secrets, archive } = await receiveSecrets(
        request.iterator({ destroyOnReturn: false }),
        options.secretsBytes,
      );
      Object.assign(seen, { files: {}, options, secrets, logins: request.headers['x-registry-config'] });
      for await (const { header, body } of readTar(options.isChunked ? assembleChunks(archive, store, emit) : archive))
        seen.files[Buffer.from(header.name, 'latin1').toString()] =
          header.linkName + Buffer.concat(await Array.fromAsync(body()));
      for (const status of ['Downloading', 'Extracting'])
        for (const current of [1, 2, 3]) for (const id of ['a', 'b']) emit({ status, id, progressDetail: { current } });
      response.end('{"aux":{"ID":"id"}}\r\n');
    } catch (error) {
      response.end(`${JSON.stringify({ errorDetail: { message: String(error) } })}\r\n`);
    }
  }).listen(socket);
  vi.stubEnv('DOCKER_CONFIG', directory);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(async () => {
    stderr.mockRestore();
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
    await rm(directory, { recursive: true });
  });
  const choose = (env = {}) => chooseBuilder(socket, {}, { PATH: directory, DOCKER_CONFIG: directory, ...env });
  async function send(keys: Partial<StackBuild> = {}) {
    const build = { image: 'web', context, secrets: [], location: { file: 'compose.yaml', line: 1, key: '' }, ...keys };
    const log = new BuildLog(process.stderr);
    log.flush();
    cache.receivedBytes = 0;
    await requestBuild(await choose(), {
      log,
      images: [],
      build,
      stack: 'shop',
      reader: new ContextReader(),
      platform: undefined,
      signal: new AbortController().signal,
    });
    return seen;
  }
  return { context, socket, choose, send, seen, cache, stderr };
}

test('prints each state of a layer once', async () => {
  const { send, stderr } = await setUp({});
  await send();
  const lines = stderr.mock.calls.map(([text]) => text).filter((text) => /^[ab]: /.test(String(text)));
  expect(lines).toEqual(['a: Downloading\n', 'b: Downloading\n', 'a: Extracting\n', 'b: Extracting\n']);
});

test('sends only what .dockerignore allows, and follows no symlink', async () => {
  const rules = '# comment\r\n.*\r\nDockerfile\r\n**/*.log\r\ndata/\r\n!data/*/kept\r\n';
  const names = ['.env', 'ü', 'app/a.log', 'app/a.js', 'data/a/kept', 'data/a/other', 'data/b/other'];
  const { context, send } = await setUp({
    '.dockerignore': rules,
    ...Object.fromEntries(names.map((name) => [name, name])),
  });
  await symlink('/etc', join(context, 'link'));
  const { files } = await send();
  expect(Object.keys(files).join(' ')).toBe('.dockerignore Dockerfile app app/a.js data data/a data/a/kept link ü');
  expect(files).toMatchObject({ link: '/etc', ü: 'ü' });
});

test.each([
  [{ dockerfile: '../Outside' }, 'FROM outside', 'b'],
  [{ dockerfile_inline: 'FROM inline' }, 'FROM inline', 'b'],
  [{ dockerfile: 'Own' }, 'FROM own', 'a'],
])('finds the Dockerfile and the ignore file of %j', async (keys, text, sent) => {
  const { send } = await setUp({
    '../Outside': 'FROM outside',
    Own: 'FROM own',
    'Own.dockerignore': 'b',
    '.dockerignore': 'a',
    a: '',
    b: '',
  });
  const { files, options } = await send(keys);
  expect(files[options?.dockerfile ?? '']).toBe(text);
  expect(['a', 'b'].filter((name) => name in files)).toEqual([sent]);
});

test('passes the options, the secrets and the logins', async () => {
  const large = 'x'.repeat(300_000);
  const { context, send } = await setUp({
    '../token': large,
    '../config.json': JSON.stringify({ auths: { 'example.com': { auth: btoa('a:b') } } }),
  });
  const common = { args: { A: 'a&b' }, labels: { b: '1' }, target: 'last' };
  const { options, secrets, logins } = await send({
    ...common,
    network: 'none',
    shm_size: '1024',
    pull: false,
    no_cache: true,
    extra_hosts: ['db=::1'],
    ulimits: { nproc: 5 },
    secrets: [
      { id: 'file', file: join(context, '../token') },
      { id: 'variable', variable: 'V', content: Buffer.from('value') },
    ],
  });
  const hostConfig = {
    NetworkMode: 'none',
    ShmSize: 1024,
    ExtraHosts: ['db:::1'],
    Ulimits: [{ Name: 'nproc', Soft: 5, Hard: 5 }],
  };
  expect(options).toMatchObject({ ...common, stack: 'shop', alwaysPull: false, usesCache: false, hostConfig });
  expect([...(secrets ?? [])].map(String)).toEqual([`file,${large}`, 'variable,value']);
  expect(JSON.parse(atob(selectRegistryAuth(logins, 'example.com')))).toMatchObject({ username: 'a', password: 'b' });
});

const SMALL_FILES = Object.fromEntries(
  Array.from({ length: 400 }, (_, index) => [`src/${index}`, `${index} `.repeat(250)]),
);
/** It has two chunks, and its size is not a multiple of a tar block. */
const LARGE_FILE = { video: 'frame'.repeat(1_000_001) };

test('sends only the chunks with new, changed and removed files', async () => {
  const { context, send, cache } = await setUp({ ...SMALL_FILES, ...LARGE_FILE });
  const before = { ...(await send()).files };
  expect(before).toMatchObject({ ...SMALL_FILES, ...LARGE_FILE });
  await send();
  expect(cache.receivedBytes).toBe(0);

  await writeFile(join(context, 'src/0'), 'changed');
  await writeFile(join(context, 'src/00'), 'new');
  await rm(join(context, 'src/1'));
  await utimes(join(context, 'video'), 1, 1);
  const { 'src/1': _removed, ...remaining } = before;
  expect((await send()).files).toEqual({ ...remaining, 'src/0': 'changed', 'src/00': 'new' });
  expect(cache.receivedBytes).toBeLessThan(200_000);
});

test('sends the whole context if the builder has a damaged chunk, or keeps none', async () => {
  const { send, cache } = await setUp(SMALL_FILES);
  await send();
  const [chunk] = cache.chunks.values();
  chunk?.fill(0);
  expect((await send()).files).toMatchObject(SMALL_FILES);

  cache.isSupported = false;
  expect(await send()).toMatchObject({ files: SMALL_FILES, options: { isChunked: false } });
});

const requiresRawNames = skipUnless(process.platform === 'linux', 'other systems need valid Unicode in file names');

test('sends names that are not UTF-8, and ignores others by their text', requiresRawNames, async () => {
  const { context, send } = await setUp({ '.dockerignore': 'ü', ü: '' });
  await mkdir(Buffer.from(`${context}/café`, 'latin1'));
  await writeFile(Buffer.from(`${context}/café/menu`, 'latin1'), 'tea');
  const { files } = await send();
  expect(files['caf\ufffd/menu']).toBe('tea');
  expect(files).not.toHaveProperty('ü');
});

test('reports why the context cannot be read, instead of the broken connection', async () => {
  const { socket } = await setUp({});
  async function* archive() {
    yield encodeHeader({ ...BARE_HEADER, name: 'large', sizeBytes: 10_000_000 });
    yield Buffer.alloc(5_000_000);
    throw new Error('permission denied');
  }
  await expect(uploadTo(socket, '/build', archive())).rejects.toThrow(/^permission denied$/);
});

const WITHOUT_BUILDX = { '../docker': '#!/bin/sh\n[ "$1" != buildx ]' };
const WITH_BUILDX = { '../docker': '#!/bin/sh' };

test.each([
  ['classic', 'ruche', '', {}],
  ['classic', 'docker', '', WITHOUT_BUILDX],
  ['buildkit', 'docker', '1', WITHOUT_BUILDX],
  ['buildkit', 'buildx', '', WITH_BUILDX],
  ['classic', 'docker', '0', WITH_BUILDX],
])(
  'uses the %s builder of a Docker Engine through %s with DOCKER_BUILDKIT=%s',
  async (kind, client, DOCKER_BUILDKIT, files) => {
    const { choose } = await setUp(files, ['Engine']);
    expect(await choose({ DOCKER_BUILDKIT })).toMatchObject({
      kind,
      client,
      env: { DOCKER_BUILDKIT: kind === 'buildkit' ? '1' : '0' },
    });
  },
);

test('the docker CLI runs no Git in a context, even if the environment asks for it', async () => {
  const { choose } = await setUp({});
  const { env } = await choose({ BUILDX_GIT_LABELS: 'full', BUILDX_GIT_INFO: '1', GIT_ALLOW_PROTOCOL: 'ext' });
  expect(env).toMatchObject({ BUILDX_GIT_LABELS: '0', BUILDX_GIT_INFO: '0', GIT_ALLOW_PROTOCOL: 'git:http:https:ssh' });
});
