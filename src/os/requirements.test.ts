import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { parseDistribution } from './distribution.ts';
import {
  inspectProgram,
  installCommand,
  PROGRAM_REQUIREMENTS,
  type ProgramHost,
  requireProgram,
} from './requirements.ts';

const UBUNTU = 'NAME="Ubuntu"\nVERSION_ID="22.04"\nID=ubuntu\nID_LIKE=debian\n';
const hostWith = (output: string): ProgramHost => ({
  distribution: parseDistribution(UBUNTU),
  find: (name) => `/usr/bin/${name}`,
  run: async () => output,
});

test.each([
  ['haproxy', 'HAProxy version 2.4.24-0ubuntu0.22.04.2 2025/04/10', 'too-old'],
  ['haproxy', 'HAProxy version 2.6.12-1+deb12u4 2026/10/17', 'usable'],
  ['haproxy', 'HAProxy version 2.10.0', 'usable'],
  ['restic', 'restic 0.12.1 compiled with go1.18.1 on linux/amd64', 'too-old'],
  ['restic', 'restic 0.9.6 compiled with go1.12.12 on linux/amd64', 'too-old'],
  ['restic', 'restic 0.14.0 compiled with go1.19.8 on linux/amd64', 'usable'],
  ['rsync', 'rsync  version 3.1.3  protocol version 31', 'too-old'],
  ['nft', 'nftables v0.9.8 (E.D.S.)', 'too-old'],
  ['nft', 'nftables v1.0.2 (Lester Gooch)', 'usable'],
  ['nft', 'a development build', 'usable'],
] as const)('%s that prints "%s" is %s', async (name, output, kind) => {
  expect(await inspectProgram(name, hostWith(output))).toMatchObject({ kind });
});

test("the error for an old program has the remedy for the node's distribution", async () => {
  await expect(requireProgram('haproxy', hostWith('HAProxy version 2.4.24'))).rejects.toThrow(
    /version 2\.4\.24 is older than 2\.6.*add-apt-repository/,
  );
});

test('a program that fails must be reinstalled', async () => {
  const host = { ...hostWith(''), run: () => Promise.reject(new Error('it timed out')) };
  expect(await inspectProgram('nft', host)).toEqual({
    kind: 'failing',
    detail: 'it timed out',
    fix: expect.stringContaining('apt-get install --reinstall nftables'),
  });
});

test.each([
  [UBUNTU, 'apt-get install iproute2 conntrack'],
  ['ID="rocky"\nID_LIKE="rhel centos fedora"', 'dnf install iproute conntrack-tools'],
  ['ID="opensuse-leap"\nID_LIKE="suse opensuse"', 'zypper install iproute2 conntrack-tools'],
  ['ID=arch', 'pacman -S iproute2 conntrack-tools'],
  ['ID=gentoo', 'install the package iproute2 conntrack'],
])('names the package manager and the packages of %j', (osRelease, command) => {
  expect(installCommand(['ip', 'conntrack'], parseDistribution(osRelease))).toBe(command);
});

test.each(Object.entries(PROGRAM_REQUIREMENTS))(
  'the Debian package and the reference agree about %s',
  (name, requirement) => {
    const { packages, isOptional, oldestVersion } = requirement;
    const control = readFileSync('packaging/debian/control', 'utf8');
    const relations = (fields: string) =>
      [...control.matchAll(new RegExp(`^(?:${fields}): (.*)`, 'gm'))].flatMap(([, list = '']) => list.split(', '));
    // An old version of an optional program must not prevent the installation. Every Debian system has perl-base.
    if (isOptional) expect([...relations('Depends|Recommends|Suggests'), 'perl-base']).toContain(packages.apt);
    else expect(relations('Depends')).toContain(oldestVersion ? `${packages.apt} (>= ${oldestVersion})` : packages.apt);
    expect(readFileSync('docs/reference/requirements.md', 'utf8')).toContain(
      `| \`${name}\` | ${oldestVersion ?? 'any'} |`,
    );
  },
);
