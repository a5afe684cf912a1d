import { expect, test } from 'vitest';
import type { ClusterStatus } from '../contract/index.ts';
import { formatStatus } from './status.ts';

test('a shortened list of warnings leaves out notes before problems', () => {
  const notes = Array.from({ length: 10 }, (_, at) => ({ Message: `service ${at} has failed over` }));
  const status = {
    Health: 'degraded',
    Quorum: { Available: true, Managers: [], FailuresTolerated: 0 },
    Nodes: { Total: 0, Ready: 0, Attention: [] },
    Services: { Total: 0, Unconverged: [] },
    Rollouts: [],
    Warnings: [...notes, { Key: 'standby/a', Message: 'there is no working standby' }],
  };
  const text = formatStatus(status as unknown as ClusterStatus);
  expect(text).toContain('more (use --all)');
  expect(text).toContain('there is no working standby');
});
