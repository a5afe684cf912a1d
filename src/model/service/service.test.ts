import { expect, test } from 'vitest';
import type { ServiceId } from '../ids.ts';
import type { ServiceMode } from '../spec/service-spec.ts';
import type { Service } from './service.ts';
import { withNextJobIteration } from './service.ts';

const serviceOf = (Mode: ServiceMode): Service => ({
  ID: 's' as ServiceId,
  Version: { Index: 1 },
  CreatedAt: '2026-01-01T00:00:00Z',
  UpdatedAt: '2026-01-01T00:00:00Z',
  Spec: { Name: 's', Mode },
  Internal: { Revision: 1, SpecVersion: 1 },
});

test.each([{ ReplicatedJob: {} }, { GlobalJob: {} }])(
  'each accepted spec of %j starts the next job iteration, counting from 0',
  (mode) => {
    const first = withNextJobIteration(serviceOf(mode), undefined, '2026-01-01T00:00:00Z');
    expect(first.JobStatus).toEqual({ JobIteration: { Index: 0 }, LastExecution: '2026-01-01T00:00:00Z' });
    const second = withNextJobIteration(serviceOf(mode), first, '2026-01-02T00:00:00Z');
    expect(second.JobStatus).toEqual({ JobIteration: { Index: 1 }, LastExecution: '2026-01-02T00:00:00Z' });
  },
);

test('services that are not jobs have no job status', () => {
  for (const mode of [{ Global: {} }, { Replicated: {} }, {}])
    expect(withNextJobIteration(serviceOf(mode), undefined, '2026-01-01T00:00:00Z').JobStatus).toBeUndefined();
});
