import { expect, test } from 'vitest';
import type { ClusterStatus } from '../../contract/index.ts';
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

test('shows the heartbeat period of a cluster whose size has lengthened it', () => {
  const status = {
    Health: 'healthy',
    Quorum: { Available: true, Managers: [], FailuresTolerated: 0 },
    Nodes: { Total: 2_345, Ready: 2_345, SlowedHeartbeatMs: 2_300, Attention: [] },
    Services: { Total: 0, Unconverged: [] },
    Rollouts: [],
    Warnings: [],
  };
  const text = formatStatus(status as unknown as ClusterStatus);
  expect(text).toContain('2345 of 2345 ready, workers send a heartbeat every 2.3s');
});
