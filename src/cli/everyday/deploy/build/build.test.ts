import { mkdtemp, rm } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { loadProject, memoryFiles, NOTHING_DEPLOYED, type Stack, translateProject } from '../../../../compose/index.ts';
import { Checkout } from '../checkout/checkout.ts';
import { secretEnvironment, translateBuild } from './arguments.ts';
import { selectWithBases } from './base-images.ts';
import { buildStack } from './build-stack.ts';
import type { Builder } from './builder.ts';
import { type ListedNode, targetsOf } from './targets.ts';

function stackOf(services: object): Stack {
  const secrets = { token: { file: 'to,ken' }, key: { environment: 'KEY' }, unset: { environment: 'UNSET' } };
  const files = memoryFiles([['/shop/compose.yaml', { content: JSON.stringify({ services, secrets }) }]]);
  return translateProject(
    loadProject({ files, variables: new Map([['KEY', 'hunter2']]), workingDirectory: '/shop' }),
    files,
  );
}

function translate(build: object, kind: Builder['kind']) {
  const translated = stackOf({ web: { build } }).services[0]?.build;
  if (translated === undefined) throw new Error('the service has no build');
  return translateBuild(translated, kind);
}

test.each([
  { state: 'deploying', error: 'the plan has a conflict' },
  // Any other conflict may depend on the images, so the build goes on to list the nodes.
  { state: 'succeeded', error: 'the nodes were listed' },
])('a conflict stops a build only during another deployment: $state', async ({ state, error }) => {
  const directory = await mkdtemp(join(tmpdir(), 'ruche-build-'));
  const socket = join(directory, 'api.sock');
  const server = createServer(({ url = '' }, response) => {
    const respond = (status: number, body: object) => void response.writeHead(status).end(JSON.stringify(body));
    if (url.includes('check-only=true')) respond(409, { message: 'the plan has a conflict' });
    else if (url.endsWith('/deployment')) respond(200, { Revision: { State: state } });
    else respond(400, { message: 'the nodes were listed' });
  }).listen(socket);
  onTestFinished(async () => {
    server.close();
    await rm(directory, { recursive: true });
  });
  const checkout = await Checkout.open(
    { name: 'shop', directory, composeFile: directory, isNamedByDirectory: false },
    NOTHING_DEPLOYED,
  );
  await expect(buildStack(socket, stackOf({ web: { build: '.' } }), checkout, { builder: 'cluster' })).rejects.toThrow(
    error,
  );
});

describe('the options of docker build', () => {
  test.each<[object, string[]]>([
    [{ context: 'app', dockerfile: '../build/Appfile' }, ['--file=/shop/build/Appfile']],
    [{ context: 'https://example.com/app.git#main' }, ['--file=Dockerfile']],
    [{ dockerfile_inline: 'FROM scratch' }, ['--file=-']],
    [{ args: { A: '`id`; --push', EMPTY: '' } }, ['--build-arg=A=`id`; --push', '--build-arg=EMPTY=']],
    [{ labels: ['a=b,c'], target: '--push', network: 'none' }, ['--label=a=b,c', '--target=--push', '--network=none']],
    [{ shm_size: '1m', pull: true, no_cache: true }, ['--shm-size=1048576', '--pull', '--no-cache']],
    [{ extra_hosts: ['db=::1'] }, ['--add-host=db:::1']],
    [{ ulimits: { nproc: 5, nofile: { soft: 1, hard: 2 } } }, ['--ulimit=nproc=5:5', '--ulimit=nofile=1:2']],
    [{ cache_from: ['type=gha'], cache_to: ['type=inline'] }, ['--cache-from=type=gha', '--cache-to=type=inline']],
    [{ no_cache_filter: 'test', ssh: ['default'] }, ['--no-cache-filter=test', '--ssh=default']],
    [{ ssh: ['git=/key'] }, ['--ssh=git=/key']],
    [{ privileged: true, entitlements: ['network.host'] }, ['--allow=security.insecure', '--allow=network.host']],
    [{ additional_contexts: { lib: '../lib' } }, ['--build-context=lib=/lib']],
    [
      { secrets: ['token', { source: 'key', target: 'npm' }] },
      ['--secret=id=token,type=file,"src=/shop/to,ken"', '--secret=id=npm,type=env,env=RUCHE_BUILD_SECRET_1'],
    ],
    [{ provenance: false, sbom: false, isolation: 'default' }, []],
  ])('%j takes effect with BuildKit', (build, options) => {
    expect(translate(build, 'buildkit')).toMatchObject({ options: expect.arrayContaining(options), problems: [] });
  });

  test.each<[Builder['kind'], object]>([
    ['classic', { secrets: ['token'] }],
    ['classic', { ssh: ['default'] }],
    ['classic', { cache_to: ['type=inline'] }],
    ['classic', { cache_from: ['type=gha'] }],
    ['classic', { no_cache_filter: 'test' }],
    ['classic', { privileged: true }],
    ['classic', { entitlements: ['network.host'] }],
    ['embedded', { additional_contexts: { lib: '../lib' } }],
    ['embedded', { cache_from: ['web'] }],
    ['buildkit', { provenance: 'mode=max' }],
    ['buildkit', { sbom: true }],
    ['buildkit', { secrets: ['unset'] }],
    ['buildkit', { isolation: 'hyperv' }],
    ['buildkit', { additional_contexts: { base: 'service:web' } }],
  ])('the %s builder rejects %j', (kind, build) => {
    expect(translate(build, kind).problems).toEqual([expect.stringMatching(`^${Object.keys(build)[0]}: `)]);
  });

  test('passes the variable of a secret under a name that the file cannot choose', () => {
    const { services } = stackOf({ web: { build: { secrets: ['key'] } } });
    expect(services.map(({ build }) => build && secretEnvironment(build))).toEqual([
      { RUCHE_BUILD_SECRET_0: 'hunter2' },
    ]);
  });

  test('rejects the owner and the mode of a secret, which only the Dockerfile can set', () => {
    expect(() => translate({ secrets: [{ source: 'token', uid: '1' }] }, 'buildkit')).toThrow('RUN --mount');
  });
});

describe('the builds of a stack', () => {
  const node = (Role: string, Architecture: string) =>
    ({ Spec: { Role }, Status: {}, Description: { Platform: { Architecture, OS: 'linux' } } }) as ListedNode;
  const nodes = [node('manager', 'x86_64'), node('worker', 'aarch64'), node('worker', 'aarch64')];

  test.each<[object, string[]]>([
    [{}, ['linux/amd64', 'linux/arm64']],
    [{ deploy: { placement: { constraints: ['node.role==worker'] } } }, ['linux/arm64']],
    [{ deploy: { placement: { constraints: ['node.labels.new==yes'] } } }, ['linux/amd64', 'linux/arm64']],
    [{ platform: 'linux/amd64' }, ['linux/amd64']],
    [{ build: { platforms: ['linux/arm64', 'linux/riscv64'] } }, ['linux/arm64', 'linux/riscv64']],
  ])('a service with %j is built for %j', (service, platforms) => {
    expect(targetsOf(stackOf({ web: { build: '.', ...service } }), nodes)).toMatchObject([{ platforms }]);
  });

  test('services share an equal build, and a service that names its image gets it too', () => {
    const stack = stackOf({
      api: { build: '.' },
      web: { build: { context: '.', tags: ['app:v1'] } },
      cron: { image: 'app:v1' },
      db: { image: 'app:v2' },
    });
    const keys = targetsOf(stack, nodes).map(({ services }) => services.map(({ key }) => key).sort());
    expect(keys).toEqual([['api', 'cron', 'web']]);
  });

  test('rejects different builds with one name, and platforms that no node has', () => {
    const clash = stackOf({ a: { image: 'app', build: 'a' }, b: { image: 'app', build: 'b' } });
    expect(() => targetsOf(clash, nodes)).toThrow('a builds a different image as app:latest');
    const foreign = stackOf({ web: { build: { platforms: ['linux/s390x'] } } });
    expect(() => targetsOf(foreign, nodes)).toThrow('add linux/amd64');
  });
});

test('a partial deployment includes the services from whose images it builds', async () => {
  const from = (base: string, image: string) => ({ image, build: { dockerfile_inline: `FROM ${base}` } });
  const stack = stackOf({
    app: from('runtime', 'app'),
    base: from('busybox', 'base'),
    other: from('base', 'other'),
    runtime: from('base:latest', 'runtime'),
  });
  const { services } = await selectWithBases(stack, ['app']);
  expect(services.map(({ key }) => key).sort()).toEqual(['app', 'base', 'runtime']);
});
