import { expect, test } from 'vitest';
import { type PlannedMount, resolveMountTargets, SUBPATHS_SUFFIX } from './resolve.ts';

const volume = (target: string, readOnly = false): PlannedMount => ({ kind: 'volume', source: 'V', target, readOnly });
const bind = (source: string, target: string): PlannedMount => ({ kind: 'bind', source, target });
const tmpfs = (target: string): PlannedMount => ({ kind: 'tmpfs', target });
const SUBPATH = `/run/node${SUBPATHS_SUFFIX}/data/task-0`;

/** The keys are paths in the image, or paths below the source of a mount. */
type Links = Readonly<Record<string, string>>;

function resolve(mounts: readonly PlannedMount[], links: Links, isPrivileged = false): Promise<string[]> {
  const read = async (path: string) => links[path];
  return resolveMountTargets({ mounts, isPrivileged, hasInit: true, readRootLink: read, readHostLink: read });
}

test.each<[string, PlannedMount[], Links, string]>([
  ['a relative link', [volume('/var/run/app')], { '/var/run': '../run' }, '/run/app'],
  ['a link above the root', [volume('/a')], { '/a': '../../b' }, '/b'],
  ['a link to /dev/shm', [tmpfs('/run/shm')], { '/run/shm': '/dev/shm' }, '/dev/shm'],
  ['a link that a volume hides', [volume('/a/b'), volume('/a')], { '/a/b': '/dev' }, '/a/b'],
  ['a link into a volume of the same depth', [volume('/a'), volume('/b')], { '/b': '/a/b' }, '/a/b'],
  ['a link in a bind mount', [bind('B', '/a'), volume('/a/b')], { 'B/b': 'c' }, '/a/c'],
  ["the host's /dev", [bind('/dev', '/dev'), bind('/dev/urandom', '/dev/random')], {}, '/dev/random'],
  ['the volume of systemd', [volume('/sys/fs/cgroup')], {}, '/sys/fs/cgroup'],
])('accepts %s', async (_, mounts, links, mountPoint) => {
  expect(await resolve(mounts, links)).toContain(mountPoint);
});

test.each(['/', '/dev', '/dev/pts', '/dev/null', '/proc', '/proc/sys', '/sys', '/sys/firmware'])(
  'refuses %s, unless a privileged container names it',
  async (path) => {
    await expect(resolve([volume(path)], {})).rejects.toThrow('runtime uses that path');
    await expect(resolve([tmpfs(path)], {})).rejects.toThrow('runtime uses that path');
    await expect(resolve([bind('/dev/x', '/a')], { '/a': path }, true)).rejects.toThrow('link leads to');
    expect(await resolve([volume(path)], {}, true)).toContain(path);
  },
);

test.each<[string, PlannedMount[], Links, string]>([
  ['a link in a parent', [volume('/a/dev')], { '/a': '/' }, 'leads to /dev'],
  ['a link through /proc', [volume('/a')], { '/a': '/proc/self/cwd/../../../b' }, 'leads to /proc'],
  ['a link at /etc/hosts', [], { '/etc/hosts': '/dev/null' }, 'leads to /dev/null'],
  ['a link at the init program', [], { '/sbin/docker-init': '/dev/null' }, 'leads to /dev/null'],
  ['a secret on a device', [bind('/run/secret', '/dev/null')], {}, 'runtime uses'],
  ['a secret below a process', [bind('/run/secret', '/proc/self/root/dev/null')], {}, 'runtime uses'],
  ['any link in a writable volume', [volume('/a'), tmpfs('/a/b/c')], { 'V/b': 'd' }, 'writable volume'],
  ['a link to /dev in a read-only volume', [volume('/a', true), volume('/a/b')], { 'V/b': '/dev' }, 'leads to /dev'],
  ['a link that a later mount hides', [volume('/a/b'), tmpfs('/x/y/z')], { '/a/b': '/dev', '/x/y/z': '/a' }, '/dev'],
  ['a link that its own mount hides', [volume('/a/b', true)], { '/a/b': '/a' }, 'hide'],
  ['a link that depends on the order', [volume('/b'), volume('/a', true)], { '/b': '/a/c', 'V/c': '/dev' }, 'hide'],
  [
    'a link in a subpath of a volume',
    [bind(SUBPATH, '/a'), tmpfs('/a/b')],
    { [`${SUBPATH}/b`]: 'c' },
    'writable volume',
  ],
  ['a subpath of a volume on /dev', [bind(SUBPATH, '/dev')], {}, 'runtime uses'],
  ['a loop', [volume('/a')], { '/a': '/a' }, 'too many'],
  ['a link that is not UTF-8', [volume('/a')], { '/a': '/\ufffd' }, 'UTF-8'],
])('refuses %s', async (_, mounts, links, message) => {
  await expect(resolve(mounts, links)).rejects.toThrow(message);
});
