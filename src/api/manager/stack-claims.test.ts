// @slow

import { hash } from 'node:crypto';
import type { RequestOptions } from 'node:https';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../test/support/access.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { randomCases } from '../../../test/support/tier.ts';
import { findUpload, imagesOfStack, stackOf } from '../../control/index.ts';
import { isInProgress } from '../../model/index.ts';

let api: AccessApi;
let shop: RequestOptions;
let blog: RequestOptions;

const digitsOf = (content: string | Buffer) => hash('sha256', content);
const BLOG_IMAGE = digitsOf('blog');
const view = () => api.swarm.manager()?.view() ?? expect.unreachable();
const upload = (client: RequestOptions, Stack: string | undefined, content: string) =>
  api.send(client, 'POST', '/ruche/v1/images', { Name: 'app:1', Stack, Configs: [btoa(content)] });

beforeEach(async () => {
  api = await startAccessApi(undefined, {
    imageCopies: () => ({
      changedPaths: async () => [],
      settingsOf: async () => ({ volumes: [] }),
      addLayer: async () => undefined,
      addImages: async (_stack, configs) => ({
        images: configs.map((config) => ({ ID: `sha256:${digitsOf(config)}`, Platform: 'linux/amd64', SizeBytes: 1 })),
      }),
      exportImage: () => expect.unreachable(),
      importImage: () => expect.unreachable(),
      findBase: () => expect.unreachable(),
      loadBase: () => expect.unreachable(),
      replicate: async () => undefined,
    }),
  });
  shop = await api.user('olga', { Role: 'operator', Stack: 'shop', Allow: ['host'] });
  blog = await api.user('bob', { Role: 'operator', Stack: 'blog', Allow: ['host'] });
  await upload(blog, 'blog', 'blog');
});
afterEach(() => api.stop());

const port = (PublishedPort: number, PublishMode = 'ingress') => ({ PublishedPort, PublishMode, TargetPort: 80 });
const automaticPorts = (length: number) => Array.from({ length }, (_, index) => ({ TargetPort: index + 1 }));
const publishing = (name: string, ...Ports: object[]) => ({ ...stackService(name), EndpointSpec: { Ports } });
const create = (spec: object, client = shop) => api.send(client, 'POST', '/services/create', spec);

function deploy(client: RequestOptions, stack: string, ...specs: object[]) {
  // The node of this cluster has no volume host, so it cannot confirm that a volume is new.
  const request = { Services: specs.map((Spec) => ({ Spec })), AllowsEmptyVolumes: true };
  return api.send(client, 'POST', `/ruche/v1/stacks/${stack}/deploy`, request);
}

function update(spec: { readonly Name: string }, query = '') {
  const version = view().byName('service', spec.Name)[0]?.Version.Index ?? 0;
  return api.send(shop, 'POST', `/services/${spec.Name}/update?version=${version}${query}`, spec);
}

async function allowPorts(ranges: string): Promise<void> {
  const { Spec, Version } = await api.root('GET', '/swarm');
  await api.root('POST', `/swarm/update?version=${Version.Index}`, {
    ...Spec,
    Labels: { 'ruche.limits.ports': ranges },
  });
}

async function advance(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    api.clock.advance(1_000);
    await nextTurn();
  }
}

async function finishBlogDeployment(): Promise<void> {
  const revision = async () => (await api.root('GET', '/ruche/v1/stacks/blog/deployment')).Revision;
  for (let step = 0; step < 50 && isInProgress((await revision()).State); step++) await advance(5);
  const { State, Failure } = await revision();
  expect(State, Failure?.Message).toBe('succeeded');
}

test("an operator needs a privilege for the kernel's source ports, in every way of writing a service", async () => {
  const spec = publishing('shop_web', port(60_001));
  for (const response of [
    await create({ ...spec, Name: 'shop_new' }),
    await update(spec),
    await deploy(shop, 'shop', spec),
  ])
    expect(response).toMatchObject({ status: 403, raw: expect.stringContaining('the ports 1024-32767') });
  const granted = await api.user('gina', { Role: 'operator', Stack: 'shop', Allow: ['port:60000-60001'] });
  expect((await create(publishing('shop_a', port(60_001)), granted)).status).toBe(201);
  expect((await create(publishing('shop_b', port(60_002)), granted)).status).toBe(403);
});

test("an administrator chooses the ranges, which never include Ruche's own ports", async () => {
  await expect(allowPorts('9-1')).rejects.toThrow();
  await allowPorts('25,2000-2999');
  const statuses = [];
  for (const number of [25, 2000, 0, 2377, 8080])
    statuses.push((await create(publishing(`shop_${number}`, port(number)))).status);
  expect(statuses).toEqual([201, 201, 201, 403, 403]);
});

test('a stack keeps the ports that it had before the limits, also when its service is renamed', async () => {
  const ports = [port(51_820), ...automaticPorts(600)];
  await api.root('POST', '/services/create', publishing('shop_vpn', ...ports));
  expect((await update(publishing('shop_vpn', ...ports))).status).toBe(200);
  expect((await create(publishing('shop_more', port(8080)))).raw).toContain('the limit is 500');
  expect((await deploy(shop, 'shop', publishing('shop_renamed', ...ports))).status).toBeLessThan(300);
});

test('concurrent requests cannot exceed the limit on ports together', async () => {
  const responses = await Promise.all(
    ['a', 'b', 'c'].map((name) => create(publishing(`shop_${name}`, ...automaticPorts(300)))),
  );
  expect(responses.map(({ status }) => status).sort()).toEqual([201, 403, 403]);
});

test('an automatic host-mode port counts once for each replica', async () => {
  const spec = {
    ...publishing('shop_a', port(0, 'host'), { ...port(0, 'host'), TargetPort: 81 }),
    Mode: { Replicated: { Replicas: 300 } },
  };
  expect((await create(spec)).raw).toContain('would publish 600 ports');
});

test("an operator cannot wait for another stack's host-mode port", async () => {
  await create(publishing('blog_db', port(5432, 'host')), blog);
  expect((await create(publishing('shop_db', port(5432, 'host')))).raw).toContain('belongs to another stack');
  expect((await create(publishing('blog_next', port(5432, 'host')), blog)).status).toBe(201);
});

test('a deployment keeps the ports of its rollback until it ends', async () => {
  await deploy(blog, 'blog', publishing('blog_web', port(8080)));
  await finishBlogDeployment();
  await deploy(blog, 'blog', { ...publishing('blog_web', port(8081)), Mode: { Global: {} } });
  await advance(1);
  expect((await create(publishing('shop_a', port(8080)))).raw).toContain('belongs to another stack');
  await finishBlogDeployment();
  expect((await create(publishing('shop_a', port(8080)))).status).toBe(201);
});

const volume = (Source: string, stack: string) => ({
  Mounts: [{ Type: 'volume', Source, Target: '/data', VolumeOptions: { Labels: inStack(stack) } }],
});
const directory = { Path: './a', Volume: 'shop_a', Kind: 'content', Image: `sha256:${BLOG_IMAGE}` };
const foreignImages = [
  { Image: `sha256:${BLOG_IMAGE}` },
  { Image: BLOG_IMAGE.slice(0, 12) },
  { Image: `app@sha256:${BLOG_IMAGE}` },
  { Image: `app:build-${BLOG_IMAGE.slice(0, 12)}` },
  { ...volume('shop_a', 'shop'), Labels: { 'ruche.project.directories': JSON.stringify([directory]) } },
];

test("an operator cannot name another stack's image, unless they have uploaded the same content", async () => {
  for (const container of foreignImages)
    expect((await create(stackService('shop_a', container))).raw).toContain('belongs to another stack');
  await upload(shop, 'shop', 'blog');
  expect((await create(stackService('shop_a', foreignImages[0]))).status).toBe(201);
});

test('an operator cannot name the ID or the build tag of an image that no stack has any more', async () => {
  const id = digitsOf('expired');
  for (const Image of [`sha256:${id}`, id.slice(0, 12), `app:build-${id.slice(0, 12)}`])
    expect((await create(stackService('shop_a', { Image }))).raw).toContain('none of your stacks has the image');
  expect((await create(stackService('shop_a', { Image: `app@sha256:${id}` }))).status).toBe(201);
});

const route = (host: string) => ({ 'ruche.http.host': host, 'ruche.http.port': '80', 'ruche.http.tls': 'off' });
const BLOG_PORTS = [5432, 8080];

/** Each release needs another automatic port, and replaces the service that has the ingress port. */
function blogRelease(number: number): object[] {
  const Env = [`RELEASE=${number}`];
  return [
    // The scripted node does not check the port of a route, so a task would never be ready.
    {
      ...stackService('blog_web'),
      Mode: { Replicated: { Replicas: 0 } },
      Labels: { ...inStack('blog'), ...route('blog.test') },
    },
    {
      ...publishing('blog_api', port(8080), ...automaticPorts(number)),
      ...(number % 2 === 1 && { Mode: { Global: {} } }),
    },
    {
      ...publishing('blog_db', port(5432, 'host')),
      ...stackService('blog_db', { Env, ...volume('blog_files', 'blog') }),
      Labels: { ...inStack('blog'), 'ruche.volume.affinity': 'require' },
    },
  ];
}

/** Sends one request as the operator of `shop`. Most parts of it are harmless, so that no single check stops all of them. */
function randomRequest(random: SeededRandom) {
  const pick = <T>(...choices: T[]) => choices[random.below(choices.length)] as T;
  const mostly = <T>(usual: T, ...others: T[]) => (random.below(8) === 0 ? pick(...others) : usual);
  const stack = mostly('shop', 'blog');
  const name = `${stack}_${pick('web', 'db', 'api')}`;
  const container = mostly<object>(
    {},
    ...foreignImages,
    volume('blog_files', pick('shop', 'blog')),
    volume('shop_files', 'shop'),
  );
  const Networks = [{ Target: mostly('shop_net', 'blog_net') }];
  const fixed = port(mostly(pick(...BLOG_PORTS, 9000), 0, 40_000), pick('host', 'ingress'));
  const spec = {
    ...stackService(name, container, { Networks }),
    Labels: { ...inStack(pick('shop', stack)), ...mostly<object>({}, route('blog.test'), route('shop.test')) },
    EndpointSpec: { Ports: mostly<object[]>([fixed], [], automaticPorts(2_768)) },
  };
  const removable = [
    `/services/${name}`,
    `/secrets/${stack}_data`,
    `/configs/${stack}_data`,
    '/networks/blog_net',
    '/volumes/blog_files',
    `/ruche/v1/images?name=app:1&stack=${stack}`,
    '/ruche/v1/stacks/blog',
  ];
  return pick(
    () => create(spec),
    () => update(spec),
    () => update(spec, mostly('', '&rollback=previous')),
    () => deploy(shop, stack, spec),
    () => api.send(shop, 'POST', `/ruche/v1/stacks/${stack}/rollback`, {}),
    () => api.send(shop, 'DELETE', pick(...removable)),
    () => upload(shop, pick(stack, undefined), 'shop'),
  )();
}

/** Returns what no release of the blog changes. */
function blogProperty() {
  const objects = (['secret', 'config', 'network'] as const).flatMap((table) => [
    ...view().find(table, 'stack', 'blog'),
  ]);
  return {
    objects: objects.map(({ ID, Spec }) => ({ ID, Spec })),
    volumes: [...view().list('volumeRecord')].filter(({ Name }) => Name === 'blog_files').map(({ ID }) => ID),
    image: findUpload(view(), 'blog', 'app:1')?.Spec,
    route: [...view().find('service', 'host', 'blog.test')].map(({ ID }) => ID),
  };
}

function expectNoTrespass(): void {
  const holders = [...BLOG_PORTS, 40_000].flatMap((number) => [...view().find('service', 'port', `tcp/${number}`)]);
  expect(holders.map(stackOf)).not.toContain('shop');
  expect([...imagesOfStack(view(), 'shop')]).not.toContain(`sha256:${BLOG_IMAGE}`);
  const specs = JSON.stringify([...view().find('service', 'stack', 'shop')].map(({ Spec }) => Spec));
  for (const text of ['blog', BLOG_IMAGE.slice(0, 12), view().byName('network', 'blog_net')[0]?.ID])
    expect(specs).not.toContain(text);
}

test.each(Array.from({ length: randomCases(10) }, (_, seed) => seed + 1))(
  'a stack keeps its images, ports, routes and data, and deploys, whatever another operator does (seed %i)',
  {
    timeout: 120_000,
  },
  async (seed) => {
    const random = new SeededRandom(seed);
    expect((await deploy(blog, 'blog', ...blogRelease(0))).body.message).toBeUndefined();
    await finishBlogDeployment();
    const property = blogProperty();
    expect(property.volumes).toHaveLength(1);
    let acceptedCount = 0;
    for (let release = 1; release <= 3; release++) {
      expect((await deploy(blog, 'blog', ...blogRelease(release))).body.message).toBeUndefined();
      for (let step = 0; step < 60; step++) {
        const { status = 500, raw } = await randomRequest(random);
        // As in Docker, an update that loses against the stack's own deployment gets status 500.
        if (status >= 500) expect(raw).toContain('update out of sequence');
        if (status < 300) acceptedCount++;
        await advance(random.below(2));
        expectNoTrespass();
        expect(blogProperty()).toEqual(property);
      }
      await finishBlogDeployment();
      expect(view().byName('service', 'blog_api')[0]?.Endpoint?.Ports).toHaveLength(release + 1);
    }
    expect(acceptedCount).toBeGreaterThan(10);
  },
);
