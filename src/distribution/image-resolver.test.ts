import { expect, test, vi } from 'vitest';
import { silentLog } from '../../test/support/agent/world.ts';
import { ManualClock } from '../../test/support/base/manual-clock.ts';
import { World } from '../../test/support/control/world.ts';
import { put, serviceObject, write } from '../../test/support/store/fixtures.ts';
import { uploadRejection } from '../api/index.ts';
import { recordCopy, registryLoginCreation, uploadCreation } from '../control/index.ts';
import type { TaggedImage } from '../engine/index.ts';
import { imageError } from '../images/index.ts';
import { type ClusterImage, type ImagePin, type NodeId, type PullCredentials, pinDigest } from '../model/index.ts';
import type { Peers } from '../rpc/index.ts';
import { ManagerImageResolver } from './image-resolver.ts';

const { signal } = new AbortController();
const digest = (digit: string) => `sha256:${digit.repeat(64)}`;
const built = (digit: string, taggedAt: number, ...repoDigests: string[]): TaggedImage => ({
  id: digest(digit),
  architecture: 'amd64',
  taggedAt,
  repoDigests,
});
const PUSHED = `app@${digest('f')}`;

interface Host {
  image?: TaggedImage;
  /** The registry's response to this host. */
  registry?: string | Error;
  /** The only credentials that the registry accepts. */
  auth?: string;
  listImages?: () => Promise<ClusterImage[]>;
  isUnreachable?: boolean;
  role?: 'worker';
}

type Handler = (request: unknown, context: { signal: AbortSignal }) => unknown;

/** Creates a node for each host, with a resolver. Tags are resolved on the first one. */
function setUp(...hosts: Host[]) {
  const world = new World();
  const handlers = new Map<string, Handler>();
  const registryRequests: unknown[] = [];
  const resolvers = hosts.map((host) => {
    const nodeId = world.addNode({ role: host.role ?? 'manager' }).ID;
    const peers = {
      handleCall: ({ name }: { name: string }, handle: Handler) =>
        handlers.set(`${nodeId} ${name}`, host.isUnreachable ? () => Promise.reject(new Error('unreachable')) : handle),
      call: async (target: NodeId, { name }: { name: string }, request: unknown) =>
        handlers.get(`${target} ${name}`)?.(request, { signal }),
    } as unknown as Peers;
    const lookup = {
      describeTag: async () => host.image,
      registryDigest: async (_reference: string, credentials: unknown) => {
        registryRequests.push(credentials);
        const { registry = digest('e'), auth } = host;
        if (auth !== undefined && (credentials as PullCredentials).RegistryAuth !== auth) throw new Error('denied');
        if (registry instanceof Error) throw registry;
        return registry;
      },
    };
    const options = { nodeId, peers, lookup, clock: new ManualClock(), log: silentLog, prefersLocalImages: false };
    return new ManagerImageResolver({
      ...options,
      uploadRejection,
      view: () => world.view,
      replicate: async () => undefined,
      listImages: host.listImages ?? (async () => []),
    });
  });
  const query = { reference: 'app:1', stack: undefined, credentials: { RegistryAuth: 'auth' } };
  const resolve = (lastPin?: ImagePin) => resolvers[0]?.resolve({ ...query, lastPin }, signal) ?? expect.unreachable();
  const resolveIn = (stack: string | undefined) =>
    resolvers[0]?.resolve({ ...query, stack }, signal) ?? expect.unreachable();
  const resolveWithoutCredentials = () =>
    resolvers[0]?.resolve({ ...query, credentials: undefined }, signal) ?? expect.unreachable();
  const resolveDigest = (reference: string) =>
    resolvers[0]?.resolve({ ...query, reference }, signal) ?? expect.unreachable();
  return { resolve, resolveDigest, resolveIn, resolveWithoutCredentials, registryRequests, world };
}

test.each<[string, Host[], string]>([
  ['another manager', [{}, { image: built('1', 5) }], '1'],
  ['the manager that tagged it last', [{ image: built('1', 5) }, { image: built('2', 6) }], '2'],
  ['this manager, in a tie', [{ image: built('1', 0) }, { image: built('2', 0) }], '1'],
  ['a manager that renamed a pulled image', [{ image: built('1', 5, `other@${digest('f')}`) }], '1'],
  [
    'a manager that built it after another pulled it',
    [{ image: built('1', 5, PUSHED) }, { image: built('2', 6) }],
    '2',
  ],
])('takes a local image from %s, and contacts no registry', async (_title, hosts, digit) => {
  const { resolve, registryRequests } = setUp(...hosts);
  expect([pinDigest(await resolve()), registryRequests]).toEqual([digest(digit), []]);
});

test.each<[string, Host[]]>([
  ['only a worker has the name', [{}, { role: 'worker', image: built('1', 5) }]],
  ['the newest image was pushed', [{ image: built('1', 5) }, { image: built('2', 6, PUSHED) }]],
  ['another copy of the newest image was pushed', [{ image: built('1', 6) }, { image: built('1', 5, PUSHED) }]],
])('follows the registry if %s', async (_title, hosts) => {
  expect(await setUp(...hosts).resolve()).toEqual({ Source: 'registry', Digest: digest('e') });
});

test('lets another manager query the registry with the same credentials, but never a worker', async () => {
  const registry = new Error('no route to host');
  const { resolve, registryRequests } = setUp({ registry }, { registry: digest('2') });
  expect([pinDigest(await resolve()), registryRequests]).toEqual([
    digest('2'),
    Array(2).fill({ RegistryAuth: 'auth' }),
  ]);
  await expect(setUp({ registry }, { role: 'worker' }).resolve()).rejects.toThrow('no route to host');
});

test('rejects a digest that is not a SHA-256 value', async () => {
  await expect(setUp({ registry: 'sha256:../x' }).resolve()).rejects.toThrow('did not return a SHA-256 digest');
});

test('takes a tag that was added to a pulled image, unless the registry used to have the tag', async () => {
  const { resolve } = setUp({ image: built('1', 5, PUSHED), registry: imageError('image-unknown', { name: 'app:1' }) });
  expect(await resolve()).toMatchObject({ Source: 'cluster', Images: [{ ID: digest('1') }] });
  await expect(resolve({ Source: 'registry', Digest: digest('e') })).rejects.toThrow('app:1');
});

test('replaces the build of a lost manager only with a newer image', async () => {
  const self: Host = { image: built('1', 5) };
  const { resolve, world, registryRequests } = setUp(self, { image: built('2', 6) });
  const pin = await resolve();
  world.setState([...world.view.list('node')][1]?.ID ?? expect.unreachable(), 'down');
  await expect(resolve(pin)).rejects.toThrow('is not an available manager');
  delete self.image;
  await expect(resolve(pin)).rejects.toThrow('is not an available manager');
  self.image = built('3', 7);
  expect([pinDigest(await resolve(pin)), registryRequests]).toEqual([digest('3'), []]);
});

test("replaces a build whose name was removed neither with an older image nor with a registry's", async () => {
  const [self, builder]: [Host, Host] = [{ image: built('1', 5) }, { image: built('2', 6) }];
  const { resolve, registryRequests } = setUp(self, builder);
  const pin = await resolve();
  delete builder.image;
  await expect(resolve(pin)).rejects.toThrow('no longer has that name');
  delete self.image;
  await expect(resolve(pin)).rejects.toThrow('no longer has that name');
  self.image = built('2', 4);
  expect([pinDigest(await resolve(pin)), registryRequests]).toEqual([digest('2'), []]);
  // Docker Engine records no time for a pull.
  delete self.image;
  builder.image = built('3', 0, PUSHED);
  expect(await resolve(pin)).toEqual({ Source: 'registry', Digest: digest('e') });
});

test('resolves a new tag although another manager does not respond', async () => {
  expect(pinDigest(await setUp({}, { isUnreachable: true }).resolve())).toBe(digest('e'));
});

function upload({ store }: World, Stack: string | undefined, ...digits: string[]): void {
  const Images = digits.map((digit, at) => ({ ID: digest(digit), Platform: `linux/arch${at}`, SizeBytes: 1 }));
  write(
    store,
    uploadCreation(store, { Name: 'app:1', ...(Stack && { Stack }), Images }, undefined, store.storeTime).changes,
  );
}

test("a stack's upload counts for that stack only, with all of its architectures", async () => {
  const { resolveIn, world } = setUp({ image: built('1', Number.MAX_SAFE_INTEGER) });
  upload(world, 'shop', '2', '3');
  const Images = [
    { ID: digest('2'), Architecture: 'arch0' },
    { ID: digest('3'), Architecture: 'arch1' },
  ];
  expect(await resolveIn('shop')).toEqual({ Source: 'cluster', Images });
  for (const stack of ['blog', undefined]) expect(pinDigest(await resolveIn(stack))).toBe(digest('1'));
});

test('an upload for all stacks counts until a manager tags a newer image', async () => {
  const host: Host = { image: built('1', 0) };
  const { resolveIn, world, registryRequests } = setUp(host);
  upload(world, undefined, '2');
  expect(pinDigest(await resolveIn('shop'))).toBe(digest('2'));
  host.image = built('1', Number.MAX_SAFE_INTEGER);
  expect([pinDigest(await resolveIn('shop')), registryRequests]).toEqual([digest('1'), []]);
});

test.each<[string, boolean, Host]>([
  ['its manager is lost', true, {}],
  ['its manager is lost and another has an older image', true, { image: built('2', 4) }],
  ['its name was removed', false, {}],
])('a new service gets the build that another service runs if %s', async (_title, isLost, host) => {
  const { resolve, world, registryRequests } = setUp(host);
  const { store } = world;
  const [self = expect.unreachable()] = world.view.list('node');
  const Origin = { NodeID: isLost ? ('lost' as NodeId) : self.ID, TaggedAt: 5 };
  const Pin: ImagePin = { Source: 'cluster', Images: [{ ID: digest('1') }], Origin };
  const service = serviceObject({ image: 'app:1' });
  const image = { ID: digest('1'), Platform: 'linux/amd64', SizeBytes: 1 };
  write(store, [
    put('service', { ...service, Internal: { ...service.Internal, Image: { State: 'pinned', Pin } } }),
    ...(recordCopy(store, image.ID, 'other' as NodeId, { kind: 'stored', image }, 0)?.changes ?? []),
  ]);
  expect([await resolve(), registryRequests]).toEqual([Pin, []]);
});

test('finds the newest lost build of a tag without reading all services', async () => {
  const { resolve, world } = setUp({ image: built('1', 4) });
  const { store } = world;
  const runBuild = (name: string, image: string, digit: string, TaggedAt: number) => {
    const Origin = { NodeID: 'lost' as NodeId, TaggedAt };
    const Pin: ImagePin = { Source: 'cluster', Images: [{ ID: digest(digit) }], Origin };
    const service = serviceObject({ id: name, image });
    write(store, [put('service', { ...service, Internal: { ...service.Internal, Image: { State: 'pinned', Pin } } })]);
  };
  const image = { ID: digest('1'), Platform: 'linux/amd64', SizeBytes: 1 };
  write(store, recordCopy(store, image.ID, 'other' as NodeId, { kind: 'stored', image }, 0)?.changes ?? []);
  const list = vi.spyOn(store, 'list');
  runBuild('older', 'app:1', '2', 3);
  runBuild('unrelated', 'app:2', '3', 9);
  expect(pinDigest(await resolve())).toBe(digest('1'));
  runBuild('newest', 'docker.io/library/app:1', '4', 6);
  runBuild('newer', 'app:1', '5', 5);
  expect(pinDigest(await resolve())).toBe(digest('4'));
  expect(new Set(list.mock.calls.flat())).toEqual(new Set(['node']));
});

test("uses the cluster's login for a service without credentials", async () => {
  const { resolveWithoutCredentials, world, registryRequests } = setUp({ auth: 'stored' });
  const login = { Registry: 'docker.io', Username: 'ada' };
  write(world.store, registryLoginCreation(world.store, login, { RegistryAuth: 'stored' }, 0).changes);
  expect(pinDigest(await resolveWithoutCredentials())).toBe(digest('e'));
  expect(registryRequests).toEqual([{ RegistryAuth: 'stored' }]);
});

test("tries the cluster's login after the service's own credentials have failed", async () => {
  const { resolve, world, registryRequests } = setUp({ auth: 'stored' });
  const login = { Registry: 'docker.io', Username: 'ada' };
  write(world.store, registryLoginCreation(world.store, login, { RegistryAuth: 'stored' }, 0).changes);
  expect(pinDigest(await resolve())).toBe(digest('e'));
  expect(registryRequests).toEqual([{ RegistryAuth: 'auth' }, { RegistryAuth: 'stored' }]);
});

test('keeps the build of a manager that is down if another one has a copy', async () => {
  const { resolve, world } = setUp({ image: built('1', 5) }, { image: built('2', 6) });
  const pin = await resolve();
  const [self = expect.unreachable(), builder = expect.unreachable()] = world.view.list('node');
  world.changeNode(self.ID, (node) => ({ ...node, ManagerStatus: { Reachability: 'reachable', Addr: '' } }));
  const image = { ID: digest('2'), Platform: 'linux/amd64', SizeBytes: 1 };
  write(world.store, recordCopy(world.store, image.ID, self.ID, { kind: 'stored', image }, 0)?.changes ?? []);
  world.setState(builder.ID, 'down');
  expect(await resolve(pin)).toEqual(pin);
});

test("stores the IDs of a registry's image, and reads them once for each digest", async () => {
  const Images = [{ ID: digest('1'), Architecture: 'amd64' }];
  const listImages = vi.fn(async () => Images);
  const { resolve } = setUp({ listImages });
  const pin = await resolve({ Source: 'registry', Digest: digest('d') });
  expect(pin).toEqual({ Source: 'registry', Digest: digest('e'), Images });
  expect(await resolve(pin)).toEqual(pin);
  expect(listImages).toHaveBeenCalledOnce();
});

test('pins a digest whose manifest the registry withholds', async () => {
  const { resolve } = setUp({ listImages: () => Promise.reject(new Error('toomanyrequests')) });
  expect(await resolve()).toEqual({ Source: 'registry', Digest: digest('e') });
});

test("lists the images of a digest from its registry only, and fails without the registry's response", async () => {
  const Images = [{ ID: digest('1'), Architecture: 'amd64' }];
  const listImages = vi
    .fn<() => Promise<ClusterImage[]>>()
    .mockRejectedValueOnce(new Error('denied'))
    .mockResolvedValue(Images);
  const { resolveDigest } = setUp({ listImages, image: built('2', 5) });
  await expect(resolveDigest(`app:1@${digest('d')}`)).rejects.toThrow('denied');
  expect(await resolveDigest(`app:1@${digest('d')}`)).toEqual({ Source: 'registry', Digest: digest('d'), Images });
});
