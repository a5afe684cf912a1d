import { expect, test } from 'vitest';
import { serviceWarnings } from './spec.ts';

const resources = (Reservations: object, Limits: object) =>
  serviceWarnings({ TaskTemplate: { Resources: { Reservations, Limits } } });

test('a reservation above its limit is told, one for each resource', () => {
  expect(resources({ NanoCPUs: 2e9, MemoryBytes: 200n }, { NanoCPUs: 1e9, MemoryBytes: 100 })).toEqual([
    '--reserve-cpu (2) is above --limit-cpu (1): nodes keep free what a task can never use',
    '--reserve-memory (200 bytes) is above --limit-memory (100 bytes): nodes keep free what a task can never use',
  ]);
});

test('without a limit, or at the limit, there is nothing to tell', () => {
  expect(resources({ NanoCPUs: 2e9 }, {})).toEqual([]);
  expect(resources({ NanoCPUs: 2e9, MemoryBytes: 5 }, { NanoCPUs: 2e9, MemoryBytes: 6 })).toEqual([]);
});
