import { expect, test } from 'vitest';
import { labOf } from '../../../test/support/lab/plan.ts';
import { hostCommand, hostConfiguration } from './daemon.ts';

const lab = labOf(1, { cpus: 2, memoryBytes: 1024 });
const host = lab.hosts[1] ?? { name: '', role: 'worker' };

test('a command runs in the network of its host, under its name, and is the process itself', () => {
  const command = hostCommand(lab, host, ['docker', 'ps']);
  expect(command.slice(0, 4)).toEqual(['nsenter', '--net=/run/netns/ruche-lab3-node2', 'unshare', '--uts']);
  expect(command.slice(-3)).toEqual(['node2', 'docker', 'ps']);
  expect(command.join(' ')).toContain('exec "$@"');
});

test('a daemon has its own directories and offer, the images of all, and what holds for the machine', () => {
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

test('images that are kept are outside of all that goes with the lab', () => {
  const { sharedImages } = JSON.parse(hostConfiguration({ ...lab, keepsImages: true }, host, {}));
  expect(sharedImages).toBe('/var/cache/ruche-lab');
});
