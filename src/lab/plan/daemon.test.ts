import { expect, test } from 'vitest';
import { testLab } from '../../../test/support/lab/plan.ts';
import { checkDaemonSettings, dockerEngineConfiguration, hostCommand, hostConfiguration } from './daemon.ts';
import { matchesSpec } from './lab.ts';

const lab = testLab(1, { cpus: 2, memoryBytes: 1024 });
const host = lab.hosts[1] ?? { name: '', role: 'worker' };

test('execs a command in the network namespace of its host, with its hostname', () => {
  const command = hostCommand(lab, host, ['docker', 'ps']);
  expect(command.slice(0, 4)).toEqual(['nsenter', '--net=/run/netns/ruche-lab3-node2', 'unshare', '--uts']);
  expect(command.slice(-3)).toEqual(['node2', 'docker', 'ps']);
  expect(command.join(' ')).toContain('exec "$@"');
});

test('configures per-host directories and capacity, shared images and common settings', () => {
  expect(JSON.parse(hostConfiguration(lab, host, { group: 'ruche' }))).toEqual({
    group: 'ruche',
    socket: '/var/lib/ruche-lab/3/node2/ruche.sock',
    stateDirectory: '/var/lib/ruche-lab/3/node2/state',
    runDirectory: '/var/lib/ruche-lab/3/node2/run',
    bootIdFile: '/var/lib/ruche-lab/3/node2/boot',
    srvDirectory: '/var/lib/ruche-lab/3/node2/srv',
    sharedImages: '/var/lib/ruche-lab/3/_images',
    offerCpus: 2,
    offerMemoryBytes: 1024,
  });
});

test("gives a host its own image store on request, even if the machine's daemon shares one", () => {
  const separate = { ...lab, separatesImages: true };
  expect(JSON.parse(hostConfiguration(separate, host, { sharedImages: '/images' }))).not.toHaveProperty('sharedImages');
  expect(matchesSpec(lab, separate)).toBe(false);
  expect(matchesSpec(separate, lab)).toBe(true);
});

test('stores retained images outside the lab directory', () => {
  const { sharedImages } = JSON.parse(hostConfiguration({ ...lab, keepsImages: true }, host, {}));
  expect(sharedImages).toBe('/var/cache/ruche-lab');
});

test("prefers the lab's daemon settings to those of the machine, and keeps them for the life of the lab", () => {
  const daemonSettings = { logLevel: 'debug', metricsAddress: '0.0.0.0:9323' };
  const configured = { ...lab, daemonSettings };
  expect(JSON.parse(hostConfiguration(configured, host, { logLevel: 'info' }))).toMatchObject(daemonSettings);
  expect(matchesSpec(configured, lab)).toBe(true);
  expect(matchesSpec(lab, configured)).toBe(false);
});

test('rejects every daemon setting that the lab would overwrite', () => {
  for (const engine of ['embedded', 'docker'] as const)
    for (const key of Object.keys(JSON.parse(hostConfiguration({ ...lab, engine }, host, {}))))
      expect(() => checkDaemonSettings({ ...lab, daemonSettings: { [key]: '' } })).toThrow(`the lab sets "${key}"`);
});

test("gives the default log driver to a host's Docker Engine instead of its daemon", () => {
  const configured = {
    ...lab,
    engine: 'docker',
    daemonSettings: { logDriver: 'syslog', logOptions: { tag: 'a' } },
  } as const;
  expect(hostConfiguration(configured, host, {})).not.toMatch(/logDriver|logOptions/);
  const { dockerd } = dockerEngineConfiguration(configured, host, 'owner', {});
  expect(JSON.parse(dockerd)).toMatchObject({ 'log-driver': 'syslog', 'log-opts': { tag: 'a' } });
});
