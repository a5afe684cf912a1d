import { expect, test } from 'vitest';
import { checkDriverOptions, hostnameToResolve, mountArguments } from './driver-options.ts';

test.each([
  [{ foo: 'x' }, 'create v: invalid option: "foo"'],
  [{ type: 'tmpfs' }, 'create v: missing required option: "device"'],
  [{ o: 'x' }, 'create v: missing required option: "device"'],
  [{ size: '5m' }, 'create v: quota size requested but no quota support'],
])('rejects the options %j', (options, text) => {
  expect(() => checkDriverOptions('v', options)).toThrow(text);
});

test('accepts complete options', () => {
  checkDriverOptions('v', {});
  checkDriverOptions('v', { type: 'none', o: 'bind', device: '/srv' });
});

test('mounts without helper programs and passes the options unchanged', () => {
  const bind = { type: 'none', o: 'bind,ro', device: '/srv/data' };
  expect(mountArguments(bind, '/v/_data', undefined)).toEqual([
    '-i',
    '-t',
    'none',
    '-o',
    'bind,ro',
    '--',
    '/srv/data',
    '/v/_data',
  ]);
  expect(mountArguments({ type: 'tmpfs', device: 'tmpfs' }, '/t', undefined)).toEqual([
    '-i',
    '-t',
    'tmpfs',
    '--',
    'tmpfs',
    '/t',
  ]);
});

test('replaces the server name of a network file system with its address', () => {
  const nfs = { type: 'nfs', o: 'vers=4,addr=files.lan,rw', device: ':/export' };
  expect(hostnameToResolve(nfs)).toBe('files.lan');
  expect(hostnameToResolve({ ...nfs, o: 'addr=10.0.0.1' })).toBeUndefined();
  expect(hostnameToResolve({ ...nfs, type: 'ext4' })).toBeUndefined();
  expect(mountArguments(nfs, '/t', '10.0.0.7')).toContain('vers=4,addr=10.0.0.7,rw');
});
