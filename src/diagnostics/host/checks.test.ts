import { expect, test } from 'vitest';
import { parseConfiguration } from '../../daemon/configuration.ts';
import { formatFindings } from '../findings.ts';
import { engineRestart, examine, groupFinding, lookBy, programFinding, programs } from './checks.ts';

const configuration = parseConfiguration('{}', 'test');

test.each(
  programs.filter(({ name }) => name !== 'nft').map((one) => [one.name, one] as const),
)('%s, when it is missing, is named with the command', (name, one) => {
  const finding = programFinding(one, undefined);
  expect(finding).toEqual({
    name,
    state: 'missing',
    detail: `not found; it ${one.why}`,
    mend: `apt-get install ${one.packageName}`,
  });
  expect(formatFindings([finding])).toContain(`MISSING ${name}`);
  expect(programFinding(one, '/usr/bin/it')).toEqual({ name, state: 'ok', detail: '/usr/bin/it' });
});

test('the daemon runs without nft: a note says what is lost', () => {
  const findings = programs.map((one) => programFinding(one, undefined));
  expect(findings.find(({ name }) => name === 'nft')).toMatchObject({
    state: 'note',
    detail: expect.stringMatching(/no overlay networks.*hide their clients.*nothing beyond this node/),
    mend: 'apt-get install nftables',
  });
});

test('a group that is not there is named with the command; without one of another name the daemon does not start', () => {
  const groups = 'root:x:0:\nrucher:x:7:\n';
  expect(groupFinding('root', groups).state).toBe('ok');
  expect(groupFinding('ruche', groups)).toMatchObject({ state: 'note', mend: 'groupadd --system ruche' });
  expect(groupFinding('ops', groups)).toMatchObject({ state: 'missing', mend: 'groupadd --system ops' });
});

test('a look that fails is told as such, and costs no other', async () => {
  const broken = async (): Promise<never> => {
    throw new Error('EACCES: permission denied');
  };
  expect(await lookBy(broken, configuration)).toEqual({
    name: 'broken',
    state: 'note',
    detail: 'could not be looked at: EACCES: permission denied',
  });
});

test('with a Docker Engine what the built-in one needs is not asked for', async () => {
  const findings = await examine({ ...configuration, engine: 'docker', dockerSocket: '/nonexistent.sock' });
  const names = findings.map(({ name }) => name);
  expect(names).toEqual(['root', 'group', 'flock', 'Docker Engine', 'WireGuard', 'netfilter', 'cgroups', 'disk']);
  expect(findings[3]).toMatchObject({ state: 'missing', detail: 'no socket at /nonexistent.sock' });
});

test('an engine that takes its containers along when it restarts is asked for live-restore', () => {
  expect(engineRestart({ LiveRestoreEnabled: false }).mend).toContain('"live-restore": true');
  expect(engineRestart({ LiveRestoreEnabled: true })).toMatchObject({ state: 'ok' });
  expect(engineRestart(undefined).detail).toContain('not looked at');
});
