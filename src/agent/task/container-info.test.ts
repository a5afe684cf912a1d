import { expect, test } from 'vitest';
import type { TaskId } from '../../model/index.ts';
import { encodeAgentMessage, MAX_BATCH_STATUSES } from '../../rpc/index.ts';
import { MAX_ERROR_CHARACTERS, truncateError } from './container-info.ts';

test('a full batch of maximum-length errors fits in one message', () => {
  const Err = truncateError('\u4e16'.repeat(1_000_000));
  expect(Err).toHaveLength(MAX_ERROR_CHARACTERS);
  const statuses = Array.from({ length: MAX_BATCH_STATUSES }, (_, index) => ({
    taskId: `task${index}`.padStart(25, '0') as TaskId,
    status: { Timestamp: '2026-01-01T00:00:00.123456789Z', State: 'failed', Message: 'starting', Err } as const,
  }));
  expect(() => encodeAgentMessage({ kind: 'statuses', sessionId: 's', batch: 1, statuses })).not.toThrow();
});

test('does not truncate a short error', () => {
  expect(truncateError('no such image: web')).toBe('no such image: web');
});
