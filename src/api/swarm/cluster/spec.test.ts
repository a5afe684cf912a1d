import { describe, expect, test } from 'vitest';
import { acceptInit, availabilityOf } from './spec.ts';

describe('acceptInit', () => {
  test('lays what is given over the defaults', () => {
    const { Spec, Availability } = acceptInit({ Spec: { Orchestration: { TaskHistoryRetentionLimit: 2 } } }, 51);
    expect(Spec).toMatchObject({
      Name: 'default',
      Orchestration: { TaskHistoryRetentionLimit: 2 },
      Raft: { SnapshotInterval: 10_000, ElectionTick: 10 },
    });
    expect(Availability).toBe('active');
  });

  test.each([
    [{ DataPathPort: 80 }, 'Datapath port number is not in valid range (1024-49151) : 80'],
  ])('%j is refused', (request, message) => {
    expect(() => acceptInit(request, 51)).toThrow(message);
  });
});

test('an availability is read without case; the CLI sends an empty one', () => {
  expect([availabilityOf(undefined), availabilityOf(''), availabilityOf('DRAIN')]).toEqual([
    'active',
    'active',
    'drain',
  ]);
  expect(() => availabilityOf('x')).toThrow('invalid Availability: "x"');
});
