import { expect, test } from 'vitest';
import { requestOf } from '../../../test/support/compose-model.ts';
import { mountedFilesOf } from '../../model/index.ts';
import { loadProject } from '../load/project.ts';
import { translateProject } from './translate.ts';

const DATA = 'shop_data-d872e2a5';

/** Translates a project that has one service for each mount. */
function translate(mounts: readonly string[], files: Record<string, string> = {}, existing: readonly string[] = []) {
  const services = Object.fromEntries(mounts.map((mount, at) => [`s${at}`, { image: 'app', volumes: [mount] }]));
  const request = requestOf({ files: { ...files, 'compose.yaml': JSON.stringify({ services }) } });
  const stack = translateProject(loadProject(request), request.files, new Set(existing));
  return stack.services.map(({ spec }) => ({ ...spec, Mounts: spec.TaskTemplate?.ContainerSpec?.Mounts }));
}

test('a writable directory is the same volume whether or not it exists', () => {
  const specs = translate(['./data:/data']);
  expect(specs).toMatchObject([{ Labels: { 'ruche.volume.affinity': 'require' }, Mounts: [{ Source: DATA }] }]);
  expect(translate(['./other/../data/:/data'], { 'data/file': 'a' })).toEqual(specs);
});

test('every mount in a writable directory uses its volume, on one node', () => {
  const specs = translate(['./data/key.pem:/key.pem:ro', './data:/data', './data/a/b:/b'], { 'data/key.pem': 'a' });
  expect(specs.flatMap(({ Mounts }) => Mounts)).toMatchObject([
    { Source: DATA, ReadOnly: true, VolumeOptions: { Subpath: 'key.pem' } },
    { Source: DATA },
    { Source: DATA, VolumeOptions: { Subpath: 'a/b' } },
  ]);
  expect(specs[0]?.Labels?.['ruche.placement.with']).toBe('s0,s1,s2');
});

test('a read-only directory ties a service to no node, but shows the volumes below it', () => {
  const [reader] = translate(['.:/app:ro']);
  expect(reader?.Labels).not.toHaveProperty(['ruche.volume.affinity']);
  expect(reader?.UpdateConfig?.Order).toBe('start-first');
  expect(translate(['.:/app:ro', './data:/data'])[0]?.Mounts?.[1]).toMatchObject({
    Source: DATA,
    Target: '/app/data',
    ReadOnly: true,
  });
});

test('data stays in its volume when a mount above it comes or goes', () => {
  expect(translate(['./data:/data', '.:/app'], {}, [DATA])).toMatchObject([
    { Mounts: [{ Source: DATA }] },
    { Mounts: [{ Target: '/app' }, { Source: DATA, Target: '/app/data' }] },
  ]);
  expect(translate(['./data/db:/db'], {}, [DATA])).toMatchObject([
    { Mounts: [{ Source: DATA, VolumeOptions: { Subpath: 'db' } }] },
  ]);
});

test('a forgotten file does not become a directory', () => {
  expect(() => translate(['./nginx.conf:/etc/nginx.conf'])).toThrow(
    'compose.yaml:1: services.s0.volumes[0]: ./nginx.conf does not exist',
  );
  expect(translate(['./conf.d:/etc/conf.d'])).toHaveLength(1);
});

test('a reader keeps the volume of a writer whose profile is not enabled', () => {
  const services = {
    web: { image: 'a', volumes: ['./data:/a:ro'] },
    certbot: { image: 'a', volumes: ['./data:/a'], profiles: ['renew'] },
  };
  const request = requestOf({ files: { 'compose.yaml': JSON.stringify({ services }) } });
  const volumesWith = (...existing: string[]) =>
    translateProject(loadProject(request), request.files, new Set(existing)).volumes;
  expect([volumesWith(), volumesWith(DATA)]).toMatchObject([[], [{ name: DATA }]]);
});

test.each(['/shop/data:/data', '/shop//x/../data/:/data', '/shop/site.conf:/site.conf:ro', '/shop/:/app:ro'])(
  'the absolute path in %s is a path of the project',
  (mount) => {
    const files = { 'site.conf': 'a' };
    expect(translate([mount], files)).toEqual(translate([mount.replace('/shop', '.')], files));
  },
);

test.each([
  ['through a link', '/link/data:/a', '/shop', { link: { path: '/link', target: '/shop' } }, 'volume'],
  ['below a host path outside the project', '/shop/data:/a', '/shop', { hostPaths: ['/'] }, 'volume'],
  ['beside the project', '/shop2/data:/a', '/shop', {}, 'bind'],
  ['with a propagation', '/shop/data:/a:rprivate', '/shop', {}, 'bind'],
  ['in which the stack has data', '/shop/data:/a', '/shop', { hostPaths: ['/shop/data/db'] }, 'bind'],
  ['of the system', '/etc/localtime:/a:ro', '/etc', {}, 'bind'],
])('an absolute path %s (%s) gets the right kind of mount', (_title, mount, directory, paths, Type) => {
  const request = requestOf(
    { files: { 'compose.yaml': `services: {app: {image: a, volumes: ["${mount}"]}}` } },
    directory,
  );
  const [service] = translateProject(loadProject(request), request.files, new Set(), paths).services;
  expect(service?.spec.TaskTemplate?.ContainerSpec?.Mounts).toMatchObject([{ Type }]);
});

test('an absolute data path is recorded, and does not become a host path in another checkout', () => {
  const translate = (directory: string, mount: string, projectPaths: string[] = []) => {
    const request = requestOf(
      { files: { 'compose.yaml': `services: {app: {image: a, volumes: ["${mount}"]}}` } },
      directory,
    );
    return translateProject(loadProject(request), request.files, new Set(), { projectPaths });
  };
  const first = translate('/shop', '/shop/data:/a');
  expect(first.services[0]?.absolutePaths).toMatchObject([{ path: '/shop/data' }]);
  expect(first.notes).toContainEqual(
    expect.objectContaining({ level: 'notice', message: expect.stringContaining('becomes a volume') }),
  );
  expect(translate('/shop', './data:/a').services[0]?.absolutePaths).toBeUndefined();
  expect(() => translate('/ci/shop', '/shop/data:/a', ['/shop/data'])).toThrow('write it as a relative path');
  expect(() => translate('/ci/shop', '/shop/data:/a:rprivate', ['/shop/data'])).not.toThrow();
});

test.each([
  ['./site.conf:/etc//site.conf', 'default'],
  ['./site.conf:/etc/site.conf:ro', 'ro'],
  ['./site.conf:/etc/site.conf:rw', 'rw'],
  ['./site.conf:/etc/site.conf:z', 'default'],
  [{ type: 'bind', source: './site.conf', target: '/etc/site.conf' }, 'default'],
  [{ type: 'bind', source: './site.conf', target: '/etc/site.conf', read_only: false }, 'rw'],
])('the cluster learns that the single file in %j has the access %s', (mount, Access) => {
  const compose = JSON.stringify({ services: { app: { image: 'a', volumes: [mount] } } });
  const request = requestOf({ files: { 'site.conf': 'a', 'compose.yaml': compose } });
  const [service] = translateProject(loadProject(request), request.files, new Set()).services;
  expect(mountedFilesOf(service?.spec ?? {})).toMatchObject([
    { Target: '/etc/site.conf', Path: './site.conf', Access },
  ]);
});
