// @slow
// Runs the build step against a fake daemon whose builder has no cache, so that every build gives a new image.
import { hash } from 'node:crypto';
import * as fs from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { expect, onTestFinished, test, vi } from 'vitest';
import { succeed } from '../../../../../test/support/command.ts';
import { NOTHING_DEPLOYED } from '../../../../compose/index.ts';
import { contextSources, sourceImages } from '../../../../images/index.ts';
import { imageReferenceOf } from '../../../../model/index.ts';
import { type ProjectFlags, readStack } from '../project.ts';
import { type BuildFlags, buildStack } from './build-stack.ts';
import { withNormalContext } from './context.ts';
import { ContextReader } from './context-reader.ts';
import { summarizeContext } from './summary.ts';
import { type ListedNode, targetsOf } from './targets.ts';

vi.setConfig({ testTimeout: 120_000 });

const digest = (seed: string) => `sha256:${hash('sha256', seed)}`;
const composeFile = (build: object = {}, others: object = {}) =>
  JSON.stringify({
    name: 'shop',
    services: { web: { build: { context: 'app', ...build } }, ...others },
    secrets: { token: { file: 'token' } },
  });

class FakeDaemon {
  builds: Array<{ pulls: boolean; archive: string }> = [];
  readonly catalog = new Map<string, object>();
  /** The version of the image `base` in the registry, and the builder's copy. */
  published: string | undefined = digest('first');
  local: object | undefined;
  /** The ID of the image `base` on another manager. */
  clusterId: string | undefined;
  /** The ID that every build returns, as with a cache. */
  cachedId: string | undefined;
  services: object[] = [];
  session: object | undefined;
  paths: string[] = [];
  #buildCount = 0;

  respond({ pathname: path, searchParams: query }: URL, body: string): unknown {
    this.paths.push(path);
    if (path === '/version') return { Arch: 'amd64', Components: [{ Name: 'Ruche' }] };
    if (path === '/nodes') return [{ Spec: {}, Description: { Platform: { Architecture: 'x86_64' } } }];
    if (path === '/services') return this.services;
    if (path === '/ruche/v1/session') return this.session;
    if (path === '/ruche/v1/images') return [...this.catalog.values()];
    if (path === '/ruche/v1/base-images') return { ID: this.clusterId };
    if (path === `/images/${this.clusterId}/json`) return undefined;
    if (path === '/images/base:latest/json') return this.local;
    if (path === '/distribution/base:latest/json') return this.published && { Descriptor: { digest: this.published } };
    if (path.startsWith('/distribution/')) return undefined;
    if (path === '/build') {
      this.builds.push({ pulls: query.has('pull'), archive: body });
      return { aux: { ID: this.cachedId ?? digest(`build ${this.#buildCount++}`) } };
    }
    const Name = `${query.get('repo')}:${query.get('tag')}`;
    if (path.endsWith('/tag'))
      this.catalog.set(Name, { Name, Stack: 'shop', ID: path.split('/')[2], Copies: ['node1'] });
    return { Architecture: 'amd64' };
  }
}

/** Creates a repository, and deploys it once. */
async function setUp(files: Record<string, string> = {}) {
  const root = fs.mkdtempSync(join(tmpdir(), 'ruche-inputs-'));
  const path = (name: string) => join(root, name);
  const write = (name: string, content: string) => {
    fs.mkdirSync(dirname(path(name)), { recursive: true });
    fs.writeFileSync(path(name), content);
  };
  const defaults = {
    'compose.yaml': composeFile(),
    'app/Dockerfile': 'FROM base',
    'app/.dockerignore': 'log',
    'app/src/main': '1',
  };
  for (const [name, content] of Object.entries({ ...defaults, ...files })) write(name, content);
  const git = (...args: string[]) =>
    succeed('git', ['-C', root, '-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args]);
  await git('init');
  await git('add', '.', ':!token');
  await git('commit', '-m', 'first');

  const daemon = new FakeDaemon();
  const server = createServer(async (request, response) => {
    const body = daemon.respond(new URL(request.url ?? '', 'http://localhost'), await text(request));
    response.writeHead(body === undefined ? 404 : 200).end(`${JSON.stringify(body ?? { message: 'not found' })}\n`);
  }).listen(path('api.sock'));
  vi.stubEnv('DOCKER_CONFIG', root);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    server.close().closeAllConnections();
    fs.rmSync(root, { recursive: true });
  });

  let deployed = NOTHING_DEPLOYED;
  const cluster = { listVolumes: async () => new Set<string>(), readDeployed: async () => deployed };
  async function deploy(flags: BuildFlags & ProjectFlags = {}) {
    using stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
    daemon.builds = [];
    daemon.paths = [];
    const { stack, checkout } = await readStack({ file: [path('compose.yaml')], ...flags }, [], cluster);
    const built = await buildStack(path('api.sock'), stack, checkout, { builder: 'cluster', ...flags });
    deployed = { ...deployed, Revision: 1, Record: checkout.requestFields(false).Checkout ?? {} };
    daemon.services = built.stack.services.map(({ spec }) => ({ Spec: spec }));
    const images = built.stack.services.map(({ spec }) => imageReferenceOf(spec));
    const output = stderr.mock.calls.map(([written]) => written).join('');
    const causes = output.match(/^.* was built because .*/gm) ?? [];
    return {
      stack,
      checkout,
      images,
      builds: daemon.builds,
      output,
      notes: [...causes, ...checkout.notes, ...checkout.warnings].join('\n'),
    };
  }
  return { path, write, git, daemon, deploy, first: await deploy() };
}

test('keeps the image despite another umask, other times, ignored files and a missing build secret', async () => {
  const { path, write, deploy, first } = await setUp({
    'compose.yaml': composeFile({ secrets: ['token'] }),
    token: 'a',
  });
  fs.chmodSync(path('app/src'), 0o2775);
  fs.chmodSync(path('app/src/main'), 0o600);
  fs.utimesSync(path('app/src/main'), 1, 1);
  fs.rmSync(path('token'));
  write('app/log', 'ignored');
  expect(await deploy()).toMatchObject({ builds: [], images: first.images, notes: '' });
  await expect(deploy({ build: true })).rejects.toThrow('token does not exist');

  // The docker CLI gets a copy, whose modes on the disk are the normal ones.
  const { repository } = first.checkout;
  const build = first.stack.services[0]?.build ?? expect.unreachable();
  const copy = await withNormalContext(build, repository, path('copy'), true);
  const reader = new ContextReader();
  expect(await summarizeContext(copy, reader)).toEqual(await summarizeContext(build, reader, repository));
});

test('gives BuildKit a context of another name if a file has changed without a new modification time', async () => {
  const { path, write, deploy } = await setUp();
  const build = (await deploy()).stack.services[0]?.build ?? expect.unreachable();
  let count = 0;
  async function nameAfter(content: string, modifiedAt?: number): Promise<string> {
    // The kernel's timestamps advance in ticks of up to 10 ms.
    await delay(20);
    write('app/src/main', content);
    if (modifiedAt !== undefined) fs.utimesSync(path('app/src/main'), modifiedAt, modifiedAt);
    const { context } = await withNormalContext(build, undefined, path(`build${count++}`), true);
    expect(fs.readFileSync(`${context}/src/main`, 'utf8')).toBe(content);
    return basename(context);
  }
  expect(await nameAfter('1')).toBe(await nameAfter('2'));
  expect(await nameAfter('3', 1)).not.toBe(await nameAfter('4', 1));
});

test('builds a base image of the project first, whatever the names of the services are', async () => {
  const { write, deploy } = await setUp();
  write('zbase/Dockerfile', 'FROM scratch\nLABEL order=first');
  write('app/Dockerfile', 'FROM ownbase');
  write('compose.yaml', composeFile({}, { zbase: { build: 'zbase', image: 'ownbase' } }));
  const [first, second] = (await deploy()).builds;
  expect(first?.archive).toContain('order=first');
  expect(second?.archive).toContain('FROM ownbase:build-');
});

test('reports a rebuild with an identical result in one line', async () => {
  const { daemon, deploy } = await setUp();
  daemon.cachedId = digest('cached');
  expect((await deploy({ build: true })).notes).toBe('The image of web was built because of --build.');
  expect(await deploy({ build: true })).toMatchObject({
    output: 'The image of web is unchanged after a rebuild, which ran because of --build.\n',
    notes: '',
  });
});

test.each([
  [{ Role: 'operator', Stack: 'shop' }, false],
  [{ Role: 'operator', Stack: 'shop', Allow: ['images'] }, true],
  [{ Role: 'operator' }, true],
])("inspects a manager's base image only if the grant allows that: %j", async (grant, isInspected) => {
  const { daemon, deploy, first } = await setUp();
  daemon.session = { User: { Grants: [grant] } };
  expect(await deploy()).toMatchObject({ builds: [], images: first.images });
  expect(daemon.paths.includes('/images/base:latest/json')).toBe(isInspected);
});

test('builds again only when another manager has a new version of the base image', async () => {
  const { daemon, deploy } = await setUp();
  for (const version of ['loaded', 'loaded again']) {
    daemon.clusterId = digest(version);
    const notes = expect.stringContaining('the base image base:latest');
    expect(await deploy()).toMatchObject({ builds: [{ pulls: false }], notes });
    expect((await deploy()).builds).toEqual([]);
  }
});

test('explains to an operator who may not build why a build is needed, and how to avoid it', async () => {
  const { daemon, deploy, first } = await setUp();
  daemon.session = { User: { Grants: [{ Role: 'operator', Stack: 'shop' }] } };
  daemon.published = undefined;
  await expect(deploy()).rejects.toThrow(/web must be built because .*base:latest .*--pull missing/);
  expect(await deploy({ pull: 'missing' })).toMatchObject({ builds: [], images: first.images });
});

test('builds after a change to any input, and names the cause', async () => {
  const { path, write, daemon, deploy } = await setUp();
  const changes: Array<[string, () => unknown]> = [
    ['the files in its context', () => write('app/src/main', '2')],
    ['the files in its context', () => fs.chmodSync(path('app/src/main'), 0o755)],
    ['does not track: dist.', () => write('app/dist/bundle', '')],
    ['the files in its context', () => fs.renameSync(path('app/dist'), path('app/out'))],
    ['changes to the Dockerfile.', () => write('app/Dockerfile', 'FROM base\nUSER 1')],
    ['its arguments or options', () => write('compose.yaml', composeFile({ args: { A: '1' } }))],
    ['no manager has', () => daemon.catalog.clear()],
    ['"no_cache"', () => write('compose.yaml', composeFile({ no_cache: true }))],
    ['no record', () => write('compose.yaml', composeFile())],
    ['may be a URL', () => write('app/Dockerfile', 'FROM base\nADD https://example.com/a /')],
    ['may be a URL', () => undefined],
  ];
  for (const [cause, change] of changes) {
    change();
    expect(await deploy()).toMatchObject({ builds: [{}], notes: expect.stringContaining(cause) });
  }
});

/** A project whose context is the whole repository, without a `.dockerignore`. */
const wholeRepository = (instructions: string) => ({
  'compose.yaml': composeFile({ context: '.' }),
  Dockerfile: `FROM base\n${instructions}`,
  '.gitignore': '.env\n*.pem\nnode_modules/\n/clones\n',
  '.env': 'PASSWORD=hunter2',
  'certs/site.pem': 'certificate',
  'node_modules/a/index.js': '',
});

test.each(['COPY . .', 'COPY app /app'])('no clone builds again what has been built with %s', async (instruction) => {
  const files = wholeRepository(instruction);
  const { path, write, git, deploy, first } = await setUp(files);
  for (const [index, umask] of ['077', '002', '027'].entries()) {
    const clone = `clones/${'nested/'.repeat(index)}clone`;
    const source = `${index === 0 ? '--depth=1 ' : ''}file://${path('.')}`;
    await succeed('sh', ['-c', `umask ${umask}; git clone -q ${source} ${path(clone)}`]);
    if (index === 1) write(`${clone}/.env`, files['.env']);
    expect(await deploy({ file: [path(`${clone}/compose.yaml`)] })).toMatchObject({ builds: [], images: first.images });
  }
  // A build can derive its version from the repository.
  fs.rmSync(path('clones'), { recursive: true });
  await git('tag', 'v1');
  expect((await deploy()).builds).toHaveLength(instruction === 'COPY . .' ? 1 : 0);
});

test('an image loses an ignored file only after confirmation, unless that is a cache or now excluded', async () => {
  const { path, write, deploy } = await setUp(wholeRepository('COPY . .'));
  write('.env', 'PASSWORD=other');
  expect((await deploy()).notes).toContain('because of changes to .env.');
  for (const name of ['.env', 'certs', 'node_modules']) fs.rmSync(path(name), { recursive: true });
  expect(await deploy()).toMatchObject({ builds: [], notes: expect.stringContaining('keeps .env, certs,') });
  write('.dockerignore', 'certs');
  expect([...(await deploy()).checkout.risks]).toEqual([expect.stringContaining('built with .env, which')]);

  write('.env', '');
  await deploy();
  fs.rmSync(path('.env'));
  expect((await deploy({ removeUntracked: ['.env'] })).builds).toHaveLength(1);
});

test.each([
  ['"no_cache"', { 'compose.yaml': composeFile({ context: '.', no_cache: true }) }],
  ['"pull"', { 'compose.yaml': composeFile({ context: '.', pull: true }) }],
  ['a URL', { Dockerfile: 'FROM base\nCOPY .env* /\nADD https://example.com/a /' }],
  ['unknown', { Dockerfile: 'FROM unpublished\nCOPY .env* /' }],
])('an image that is always built (%s) also loses an ignored file only after confirmation', async (cause, files) => {
  const { path, deploy } = await setUp({ ...wholeRepository('COPY .env* /'), ...files });
  fs.rmSync(path('certs'), { recursive: true });
  const withoutUnreadFiles = await deploy();
  expect(withoutUnreadFiles).toMatchObject({ builds: [{}], notes: expect.stringContaining(cause) });
  expect([...withoutUnreadFiles.checkout.risks]).toEqual([]);

  fs.rmSync(path('.env'));
  expect([...(await deploy()).checkout.risks]).toEqual([expect.stringContaining('built with .env, which')]);
});

test('a missing ignored file needs no confirmation if the build gives the deployed image', async () => {
  const { path, daemon, deploy } = await setUp({
    ...wholeRepository('RUN true'),
    'compose.yaml': composeFile({ context: '.', pull: true }),
  });
  daemon.cachedId = digest('cached');
  await deploy();
  fs.rmSync(path('.env'));
  expect([...(await deploy()).checkout.risks]).toEqual([]);
});

test('an image loses an ignored file of a kept base only after confirmation, and gets it back', async () => {
  const { path, write, deploy, first } = await setUp({
    'compose.yaml': composeFile({}, { tools: { build: 'tools', depends_on: ['web'] }, worker: { build: 'worker' } }),
    '.gitignore': '*.pem',
    'app/site.pem': 'certificate',
    'tools/Dockerfile': 'FROM shop-web',
    'worker/Dockerfile': 'FROM shop-tools',
  });
  fs.rmSync(path('app/site.pem'));
  expect([...(await deploy()).checkout.risks]).toEqual([]);
  write('worker/main', '1');
  const without = await deploy();
  expect([...without.checkout.risks]).toEqual([expect.stringMatching(/image of worker .* without site.pem/)]);
  expect(without.images.filter((image) => !first.images.includes(image))).toEqual([expect.stringContaining('worker')]);

  write('app/site.pem', 'certificate');
  const restored = await deploy();
  expect(restored.notes).toContain('The image of worker was built');
  expect([...restored.checkout.risks]).toEqual([]);
  expect((await deploy()).builds).toEqual([]);
});

test('an untracked file counts only if the Dockerfile, a link or a trigger can lead to it', async () => {
  const { path, write, daemon, deploy } = await setUp(wholeRepository('COPY app app/link* /app/'));
  const buildsAfterChanging = async (name: string) => {
    await deploy();
    fs.appendFileSync(path(name), 'more');
    return (await deploy()).builds.length;
  };
  expect(await buildsAfterChanging('certs/site.pem')).toBe(0);
  expect(await buildsAfterChanging('app/src/site.pem')).toBe(1);
  fs.symlinkSync('../certs', path('app/link'));
  expect(await buildsAfterChanging('certs/site.pem')).toBe(1);
  write('Dockerfile', 'FROM base\nCOPY app /app');
  daemon.local = { Id: digest('id'), Config: { OnBuild: ['COPY . .'] } };
  expect(await buildsAfterChanging('certs/site.pem')).toBe(1);
});

test.each([
  ['COPY --chown=1 ./a/ "b" ../c*.json /d/\nADD ["e f", "/"]\nCOPY --from=x g /', ['a', 'b', 'c*.json', 'e f']],
  ['RUN --mount=type=cache,target=/a --mount=src=b,target=/b ls\nONBUILD COPY c /', ['b', 'c']],
  ['COPY a /\nRUN --mount=target=/b ls', undefined],
  ['COPY a $B /', undefined],
  ['COPY a ./ /', undefined],
  ['RUN ls', undefined],
])('finds the paths that %j reads', (instructions, paths) => {
  expect(contextSources(`FROM a\n${instructions}`)).toEqual(paths);
});

test("follows a base image in its registry, unless the builder's own is a local build", async () => {
  const { daemon, deploy } = await setUp();
  daemon.local = { Id: digest('id'), RepoDigests: [`base@${daemon.published}`] };
  daemon.published = undefined;
  expect(await deploy()).toMatchObject({ builds: [], notes: expect.stringContaining('may be outdated') });
  daemon.published = digest('patched');
  expect((await deploy({ pull: 'never' })).builds).toEqual([]);
  expect(await deploy()).toMatchObject({ builds: [{ pulls: true }], notes: expect.stringContaining('image base') });
  expect((await deploy()).builds).toEqual([]);
  for (const local of [{ Id: digest('a') }, { Id: digest('b'), RepoDigests: [`base@${digest('b')}`] }]) {
    daemon.local = local;
    expect((await deploy()).builds).toMatchObject([{ pulls: false }]);
  }
  daemon.local = undefined;
  daemon.published = undefined;
  expect(await deploy()).toMatchObject({ builds: [{}], notes: expect.stringContaining('inputs are unknown') });
});

test('builds an image after a change to its base in the project, but changes no base for its sake', async () => {
  const files = {
    'compose.yaml': composeFile({}, { worker: { build: 'worker' } }),
    'worker/Dockerfile': 'FROM shop-web',
  };
  const { write, deploy, first } = await setUp(files);
  write('worker/main', '1');
  const second = await deploy();
  expect(second.builds[1]?.archive).toContain('FROM shop-web:build-');
  expect(second.images.map((image) => first.images.includes(image))).toEqual([true, false]);
  expect((await deploy()).builds).toEqual([]);
  write('app/src/main', '2');
  expect((await deploy()).notes).toContain('worker was built because of changes to the base image shop-web');
});

test.each([
  ['ARG A=x B=2\nFROM \\\n $A:$B AS one\nFROM ONE\nCOPY --from=0 / /', ['given:2']],
  [
    'FROM scratch\nCOPY --from="a" / /\nRUN --mount=type=bind,from=b,target=/b ls\nONBUILD COPY --from=c / /',
    ['a', 'b', 'c'],
  ],
  ['FROM a AS a\nRUN <<END\nFROM b\nEND\nADD --checksum=sha256:0 https://example.com/a $HOME', ['a']],
])('finds the images of %j', (dockerfile, images) => {
  expect(sourceImages(dockerfile, { A: 'given' })).toEqual(images);
});

test.each(['ADD $URL /', 'ADD ["git@example.com:a.git", "/"]', 'COPY --from=$A / /'])(
  'cannot know the source of %s',
  (line) => {
    expect(() => sourceImages(`FROM a\n${line}`, {})).toThrow('its source');
  },
);

test('an image that reads a submodule that is not checked out needs confirmation', async () => {
  const { path, write, git, deploy } = await setUp({ 'app/Dockerfile': 'FROM base\nCOPY src /src' });
  for (const submodule of ['app/src/theme', 'app/unread']) {
    await git('update-index', '--add', '--cacheinfo', `160000,${await git('rev-parse', 'HEAD')},${submodule}`);
    fs.mkdirSync(path(submodule));
  }
  const risks = async () => [...(await deploy({ build: true })).checkout.risks];
  expect(await risks()).toEqual([expect.stringContaining('lacks the files of src/theme; run "git submodule update')]);

  write('app/.dockerignore', 'src/theme');
  expect(await risks()).toEqual([]);
  write('app/.dockerignore', '');
  await git('clone', '.', 'app/src/theme');
  expect(await risks()).toEqual([]);
});

test('services share a build although only one of them names a cache', async () => {
  const { path, write } = await setUp();
  const caches = { cache_from: ['type=gha'], cache_to: ['type=gha,mode=max'] };
  write('compose.yaml', composeFile({}, { worker: { build: { context: 'app', ...caches } } }));
  const { stack } = await readStack({ file: [path('compose.yaml')] }, []);
  const node = { Spec: {}, Description: { Platform: { Architecture: 'x86_64' } } } as ListedNode;
  expect(targetsOf(stack, [node])).toMatchObject([{ build: caches, services: [{ key: 'web' }, { key: 'worker' }] }]);
});
