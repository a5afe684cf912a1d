import { expect, test } from 'vitest';
import type { TaskId } from '../../model/index.ts';
import { encodeAgentMessage } from '../../rpc/index.ts';
import { MAX_BATCH_STATUSES } from '../session/session.ts';
import { errorText, MAX_ERROR_CHARACTERS } from './container-info.ts';

test('a batch of the longest errors fits a message', () => {
  const Err = errorText('\u4e16'.repeat(1_000_000));
  expect(Err).toHaveLength(MAX_ERROR_CHARACTERS);
  const statuses = Array.from({ length: MAX_BATCH_STATUSES }, (_, at) => ({
    taskId: `task${at}`.padStart(25, '0') as TaskId,
    status: { Timestamp: '2026-01-01T00:00:00.123456789Z', State: 'failed', Message: 'starting', Err } as const,
  }));
  expect(() => encodeAgentMessage({ kind: 'statuses', sessionId: 's', batch: 1, statuses })).not.toThrow();
});

test('a text of common length stays as it is', () => {
  expect(errorText('no such image: web')).toBe('no such image: web');
});
