import { expect, test } from 'vitest';
import { parseConfiguration } from '../../daemon/configuration.ts';
import type { ProgramHost } from '../../os/index.ts';
import { formatFindings } from '../findings.ts';
import { checkHost, checkProgram, engineRestartFinding, groupFinding, runCheck } from './checks.ts';

const configuration = parseConfiguration('{}', 'test');

const hostWith = (output: string | undefined): ProgramHost => ({
  distribution: { release: 'debian 12', packageManager: 'apt' },
  find: () => (output === undefined ? undefined : '/usr/bin/it'),
  run: async () => output ?? '',
});

test('reports a missing program with the command that installs it', async () => {
  const finding = await checkProgram('nft', hostWith(undefined));
  expect(formatFindings([finding])).toMatch(/^MISSING nft +not found; required .*\n +fix: apt-get install nftables$/);
  expect(await checkProgram('restic', hostWith(undefined))).toMatchObject({ state: 'note' });
});

test('reports the version of a program, and fails for an old one only if the daemon needs it', async () => {
  expect(await checkProgram('nft', hostWith('nftables v1.0.6'))).toEqual({
    name: 'nft',
    state: 'ok',
    detail: '/usr/bin/it, version 1.0.6',
  });
  expect(await checkProgram('nft', hostWith('nftables v0.9.8'))).toMatchObject({ state: 'missing', isOutdated: true });
  expect(await checkProgram('restic', hostWith('restic 0.12.1'))).toMatchObject({ state: 'note', isOutdated: true });
});

test('notes the defect of a supported version, without calling that version outdated', async () => {
  const finding = await checkProgram('haproxy', hostWith('HAProxy version 2.6.12'));
  expect(finding).toMatchObject({ state: 'note', hasDefect: true, detail: expect.stringContaining('HTTP/2') });
  expect(finding).not.toHaveProperty('isOutdated');
  expect(await checkProgram('haproxy', hostWith('HAProxy version 3.0.11'))).toMatchObject({ state: 'ok' });
});

test('reports a missing default group as a note and any other missing group as an error', () => {
  const groups = 'root:x:0:\nrucher:x:7:\n';
  expect(groupFinding('root', groups).state).toBe('ok');
  expect(groupFinding('ruche', groups)).toMatchObject({ state: 'note', fix: 'groupadd --system ruche' });
  expect(groupFinding('ops', groups)).toMatchObject({ state: 'missing', fix: 'groupadd --system ops' });
});

test('reports a check that throws as a note', async () => {
  const broken = async (): Promise<never> => {
    throw new Error('EACCES: permission denied');
  };
  expect(await runCheck(broken, configuration)).toEqual({
    name: 'broken',
    state: 'note',
    detail: 'check failed: EACCES: permission denied',
  });
});

test('skips the checks for the embedded engine when a Docker Engine is configured', async () => {
  const findings = await checkHost(
    { ...configuration, engine: 'docker', dockerSocket: '/nonexistent.sock' },
    async () => ({}),
  );
  const names = findings.map(({ name }) => name);
  expect(names).toEqual([
    'root',
    'group',
    'Docker Engine',
    'runc',
    'nft',
    'conntrack',
    'WireGuard',
    'haproxy',
    'perl',
    'keepalived',
    'restic',
    'rsync',
    'SELinux',
    'netfilter',
    'connection resets',
    'cgroups',
    'disk',
  ]);
  expect(findings[2]).toMatchObject({ state: 'missing', detail: 'socket not found at /nonexistent.sock' });
});

test('recommends live-restore if an engine restart stops containers', () => {
  expect(engineRestartFinding({ LiveRestoreEnabled: false }).fix).toContain('"live-restore": true');
  expect(engineRestartFinding({ LiveRestoreEnabled: true })).toMatchObject({ state: 'ok' });
  expect(engineRestartFinding(undefined).detail).toContain('not checked');
});
