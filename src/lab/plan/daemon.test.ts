import { expect, test } from 'vitest';
import { testLab } from '../../../test/support/lab/plan.ts';
import { hostCommand, hostConfiguration } from './daemon.ts';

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
    sharedImages: '/var/lib/ruche-lab/3/_images',
    offerCpus: 2,
    offerMemoryBytes: 1024,
  });
});

test('stores retained images outside the lab directory', () => {
  const { sharedImages } = JSON.parse(hostConfiguration({ ...lab, keepsImages: true }, host, {}));
  expect(sharedImages).toBe('/var/cache/ruche-lab');
});
