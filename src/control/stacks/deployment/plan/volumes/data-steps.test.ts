import { expect, test } from 'vitest';
import type { ServiceChange } from '../../revisions/compare.ts';
import { freeSpaceNotes } from './data-steps.ts';

const plain = { Spec: { Labels: {} } };
const pooled = { Spec: { Labels: { 'ruche.volume.standby': '10s' } } };

test.each([
  ['a new service with snapshots', undefined, pooled, 1],
  ['a service that gets snapshots', plain, pooled, 1],
  ['a service that has had them', pooled, pooled, 0],
  ['a service without them', undefined, plain, 0],
])(
  'explains the free space of a volume only to a stack with its first snapshots: %s',
  (_case, live, desired, count) => {
    expect(freeSpaceNotes([{ live, desired } as ServiceChange])).toHaveLength(count);
  },
);
