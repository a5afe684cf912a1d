import { hostsOf, type Lab } from '../../../src/lab/plan/lab.ts';

/** A lab of one manager and some workers, the third of its machine. */
export function labOf(workers: number, more: Partial<Lab> = {}): Lab {
  return { name: 'lab', number: 3, hosts: hostsOf(1, workers), cpus: 0, memoryBytes: 0, isSwarm: true, ...more };
}
