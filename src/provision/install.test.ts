import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { succeed } from '../../test/support/command.ts';
import { skipUnless } from '../../test/support/skip.ts';
import { findProblem, isInSwarm, UPDATE_PACKAGE_LISTS } from './install.ts';

const debian = { system: 'Linux', kernelLacks: '', arch: 'aarch64', glibc: '2.36', init: 'systemd' };
const problemWith = (info: object) => findProblem({ ...debian, freeKiB: '9000000', time: '0', ...info }, '1.2.0', 0);

test.each([{}, { installed: '1.1.0' }, { format: 'deb', nft: 'missing' }, { installed: '1.2.0', freeKiB: '1' }])(
  'accepts %j',
  (info) => {
    expect(problemWith(info)).toBeUndefined();
  },
);

test.each([
  [
    { kernelLacks: 'NETFILTER_EGRESS NFT_FWD_NETDEV ' },
    'CONFIG_NETFILTER_EGRESS, CONFIG_NFT_FWD_NETDEV. To fix it: boot',
  ],
  [{ kernelLacks: 'NETFILTER_EGRESS ', ID: 'ubuntu', VERSION_ID: '"22.04"' }, 'install linux-generic-hwe-22.04'],
  [{ system: 'FreeBSD' }, 'it has FreeBSD'],
  [{ arch: 'armv7l' }, 'it has armv7l'],
  [{ arch: 'x86_64', glibc: '' }, 'glibc 2.28'],
  [{ glibc: '2.31' }, 'glibc 2.34'],
  [{ installed: '1.10.0' }, 'newer than 1.2.0'],
  [{ format: 'tar.gz', nft: 'missing', ID: 'fedora' }, 'dnf install nftables'],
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

test(
  'waits while another program updates the package lists',
  skipUnless(existsSync('/usr/bin/apt-get'), 'requires apt'),
  async () => {
    const root = mkdtempSync(join(tmpdir(), 'ruche-apt-'));
    onTestFinished(() => rmSync(root, { recursive: true }));
    const APT_CONFIG = join(root, 'apt.conf');
    writeFileSync(APT_CONFIG, `Dir "${root}";`);
    // The first update holds the lock until the second one pauses.
    const script = `cd ${root}; mkdir -p var/lib/apt/lists/partial var/cache/apt; mkfifo locked done
    apt-get -o 'APT::Update::Pre-Invoke::=echo >${root}/locked; timeout 60 cat ${root}/done' update >/dev/null 2>&1 &
    cat locked
    sleep() { echo waited; echo >done; wait; }
    ${UPDATE_PACKAGE_LISTS}`;
    const output = await succeed('sh', ['-ec', script], { env: { APT_CONFIG } });
    expect(output).toMatch(/waited.*Reading package lists/s);
    expect(output).not.toContain('Could not get lock');
  },
);
