import { setImmediate as nextTurn } from 'node:timers/promises';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { type AccessApi, inStack, stackService, startAccessApi } from '../../../../test/support/access.ts';
import { baseError } from '../../../base/index.ts';
import { isInProgress } from '../../../model/index.ts';
import type { ImagesPort } from '../../ports.ts';
import type { VolumesPort } from '../../volumes-port.ts';

const SHOP = '/ruche/v1/stacks/shop';
const SOURCES = ['settingsOf', 'listVolumes', 'findPaths', 'findDatabases'] as const;
type Source = (typeof SOURCES)[number];

let api: AccessApi;
let failing: Source | undefined;

function source<A extends unknown[], T>(name: Source, answer: (...args: A) => T) {
  return async (...args: A): Promise<T> => {
    if (name === failing) throw baseError('not-implemented', { what: name });
    return answer(...args);
  };
}

const images: Partial<ImagesPort> = {
  settingsOf: source('settingsOf', () => ({ volumes: [], Entrypoint: ['redis-server'], Cmd: [] })),
};
const volumes: Partial<VolumesPort> = {
  listVolumes: source('listVolumes', () => []),
  findPaths: source('findPaths', () => []),
  findDatabases: source('findDatabases', () => []),
  readStandbys: async () => new Map(),
};

beforeEach(async () => {
  failing = undefined;
  api = await startAccessApi(undefined, { volumes: volumes as VolumesPort, imageCopies: () => images as ImagesPort });
});
afterEach(() => api.stop());

const CACHE = `cache@sha256:${'a'.repeat(64)}`;
const PORT = { Protocol: 'tcp', PublishMode: 'ingress', PublishedPort: 7000, TargetPort: 7000 };
const ROUTE = { 'ruche.http.host': 'shop.test', 'ruche.http.port': '80', 'ruche.http.tls': 'off' };

function request({ Image = CACHE, Type = 'volume', Source = 'shop_data', Labels = {}, Ports = [] as object[] }) {
  const owner = Type === 'volume' && { VolumeOptions: { Labels: inStack('shop') } };
  const spec = stackService('shop_cache', { Image, Mounts: [{ Type, Source, Target: '/data', ...owner }] });
  const Spec = {
    ...spec,
    Labels: { ...spec.Labels, 'ruche.volume.affinity': 'require', ...Labels },
    EndpointSpec: { Ports },
    // No task of this manager answers the probe of a route.
    Mode: { Replicated: { Replicas: 'ruche.http.host' in Labels ? 0 : 1 } },
  };
  return { Services: [{ Spec, PortsWithoutAddress: Ports }] };
}

async function deploy(body: object) {
  await api.root('POST', `${SHOP}/deploy`, body);
  const progress = () => api.root('GET', `${SHOP}/deployment`);
  while (isInProgress((await progress()).Revision.State)) {
    api.clock.advance(1_000);
    await nextTurn();
  }
  expect((await progress()).Revision.State).toBe('succeeded');
}

test.each([
  ['publishes the port of a cache', {}, { Ports: [PORT] }, /port 7000/],
  ['renames a volume', {}, { Source: 'shop_renamed' }, /--allow-empty-volumes/],
  ['replaces a volume with a host path', {}, { Type: 'bind', Source: '/srv/data' }, /--allow-empty-volumes/],
  ['drops an allowlist', { Labels: { ...ROUTE, 'ruche.http.allow': '192.0.2.0/24' } }, { Labels: ROUTE }, /allowlist/],
])('a request that %s stays refused while each source of facts fails', async (_what, before, after, reason) => {
  await deploy(request({ ...before, Image: 'busybox:latest' }));
  for (failing of [undefined, ...SOURCES])
    await expect(api.root('POST', `${SHOP}/deploy`, request(after)), failing).rejects.toThrow(reason);
});

test('the API applies a plan with an omission only if the request accepts it by name', async () => {
  failing = 'settingsOf';
  const body = request({ Ports: [PORT] });
  const { Omissions } = await api.root('POST', `${SHOP}/deploy?dry-run=true`, body);
  expect(Omissions).toMatchObject([{ Accept: 'port:7000' }, { Accept: 'image:shop_cache' }]);
  const accepting = (port: string) =>
    api.root('POST', `${SHOP}/deploy`, { ...body, Accepted: [port, 'image:shop_cache'] });
  await expect(accepting('port:7001')).rejects.toThrow('--accept port:7000');
  expect(await accepting('port:7000')).not.toHaveProperty('Omissions');
});

test('an image that cannot be read blocks only the service that would get it, and no rollback', async () => {
  failing = 'settingsOf';
  const Image = 'busybox:latest';
  await expect(deploy(request({ Image }))).rejects.toThrow(/cannot read its image.*--accept image:shop_cache/);
  await deploy({ ...request({ Image }), Accepted: ['image:shop_cache'] });
  await deploy(request({ Image, Labels: { team: 'shop' } }));
  await expect(deploy(request({}))).rejects.toThrow('--accept image:shop_cache');
  expect(await api.root('POST', `${SHOP}/rollback`, {})).toMatchObject({ Changes: [{ Action: 'update' }] });
});

test('the API refuses a rollback that would keep all that it changes, instead of reporting a success', async () => {
  const Image = 'busybox:latest';
  await deploy(request({ Image, Labels: ROUTE }));
  await deploy(request({ Image, Labels: { ...ROUTE, 'ruche.http.allow': '192.0.2.0/24' } }));
  await expect(api.root('POST', `${SHOP}/rollback`, {})).rejects.toThrow(
    /nothing was changed.*--accept guard:shop_cache/,
  );
  const plan = await api.root('POST', `${SHOP}/rollback`, { Accepted: ['guard:shop_cache'] });
  expect(plan.Changes).toMatchObject([{ Action: 'update' }]);
});

test('the refusal of a mistyped tag names that tag, and what its registry has said', async () => {
  await api.stop();
  const resolver = { findInCluster: async () => undefined, resolve: () => Promise.reject(new Error('no such tag')) };
  api = await startAccessApi(undefined, { images: resolver, imageCopies: () => images as ImagesPort });
  await expect(deploy(request({ Image: 'cache:latets' }))).rejects.toThrow(/cache:latets \(no such tag\)\. Check/);
});
