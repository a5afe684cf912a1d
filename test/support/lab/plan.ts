import { type Lab, planHosts } from '../../../src/lab/plan/lab.ts';

/** Returns lab number 3, with one manager and the given number of workers. */
export function testLab(workers: number, overrides: Partial<Lab> = {}): Lab {
  return { name: 'lab', number: 3, hosts: planHosts(1, workers), cpus: 0, memoryBytes: 0, isSwarm: true, ...overrides };
}
