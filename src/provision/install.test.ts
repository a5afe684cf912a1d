import { expect, test } from 'vitest';
import { findProblem, isInSwarm } from './install.ts';

const debian = { system: 'Linux', kernel: '6.1.0-28-arm64', arch: 'aarch64', glibc: '2.36', init: 'systemd' };
const problemWith = (info: object) => findProblem({ ...debian, freeKiB: '9000000', time: '0', ...info }, '1.2.0', 0);

test.each([
  {},
  { kernel: '5.17.0' },
  { installed: '1.1.0' },
  { format: 'deb', nft: 'missing' },
  { installed: '1.2.0', freeKiB: '1' },
])('accepts %j', (info) => {
  expect(problemWith(info)).toBeUndefined();
});

test.each([
  [{ kernel: '5.4.0-200-generic' }, 'Linux 5.17 or newer'],
  [{ system: 'FreeBSD' }, 'it has FreeBSD'],
  [{ arch: 'armv7l' }, 'it has armv7l'],
  [{ glibc: '' }, 'glibc 2.28'],
  [{ installed: '1.10.0' }, 'newer than 1.2.0'],
  [{ format: 'tar.gz', nft: 'missing' }, 'install the package nftables'],
  [{ time: '7200' }, 'its clock differs'],
])('rejects %j', (info, message) => {
  expect(problemWith(info)).toContain(message);
});

test.each([
  [{}, false],
  [{ swarm: 'inactive', swarmState: 'saved' }, false],
  [{ swarm: 'active' }, true],
  [{ swarm: 'locked' }, true],
  [{ swarm: '', swarmState: 'saved' }, true],
])('decides from %j whether the machine is in a Swarm', (info, expected) => {
  expect(isInSwarm(info)).toBe(expected);
});
