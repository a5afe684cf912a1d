import { expect, test } from 'vitest';
import { parseConfiguration } from '../../daemon/configuration.ts';
import { formatFindings } from '../findings.ts';
import {
  checkHost,
  checkProgram,
  engineRestartFinding,
  groupFinding,
  programFinding,
  programs,
  runCheck,
} from './checks.ts';

const configuration = parseConfiguration('{}', 'test');

test.each(
  programs.map((program) => [program.name, program] as const),
)('reports a missing %s with the command that installs it', (name, program) => {
  const finding = programFinding(program, undefined);
  expect(finding).toEqual({
    name,
    state: 'missing',
    detail: `not found; ${program.purpose}`,
    fix: `apt-get install ${program.packageName}`,
  });
  expect(formatFindings([finding])).toContain(`MISSING ${name}`);
  expect(programFinding(program, '/usr/bin/it')).toEqual({ name, state: 'ok', detail: '/usr/bin/it' });
});

test.each(['conmon', 'ip', 'nft'])('reports an installed %s that does not work', async (name) => {
  const program = programs.find((candidate) => candidate.name === name) ?? expect.unreachable();
  expect(await checkProgram(program, '/usr/bin/it', async () => 'version 1')).toMatchObject({ state: 'ok' });
  expect(await checkProgram(program, '/usr/bin/it', () => Promise.reject(new Error('it timed out')))).toMatchObject({
    state: 'missing',
    detail: 'it timed out',
    fix: expect.stringContaining(`--reinstall ${program.packageName}`),
  });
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
