import { expect, test } from 'vitest';
import { parseOptions } from './options.ts';
import { systemIds } from './results.ts';
import { fullSizes, quickSizes, workloadIds } from './rows.ts';

test('runs everything once and publishes nothing by default', () => {
  const defaults = { systems: systemIds, workloads: workloadIds, rounds: 1, sizes: fullSizes, write: false };
  expect(parseOptions([])).toMatchObject(defaults);
});

test('selects systems, workloads, rounds and sizes', () => {
  const args = '--systems nomad,ruche --workloads logs --rounds 3 --quick --busy-replicas 10'.split(' ');
  expect(parseOptions(args)).toMatchObject({
    systems: ['ruche', 'nomad'],
    workloads: ['logs'],
    rounds: 3,
    sizes: { ...quickSizes, busyReplicas: 10 },
  });
});

test.each([
  ['--systems k8s', '--systems accepts ruche, ruche-docker, swarm, nomad, but not "k8s"'],
  ['--runtime youki', '--runtime accepts runc or crun'],
  ['--rounds 0', '--rounds must be a positive integer'],
  ['--quick --write', '--write cannot be combined with --quick'],
  ['--render a.json --rounds 2', 'cannot be combined with --rounds'],
])('rejects %s', (args, message) => {
  expect(() => parseOptions(args.split(' '))).toThrow(message);
});
