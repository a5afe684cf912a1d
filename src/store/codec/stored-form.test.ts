import { expect, test } from 'vitest';
import type { Service } from '../../model/index.ts';
import { fromStoredForm, toStoredForm } from './stored-form.ts';

const JobStatus = { JobIteration: { Index: 3 } };
const skipped = { ...JobStatus, IsSkipped: true };
const Cron = { Runs: [] };

test.each([
  ['a job that runs', { JobStatus, Internal: {} }, { JobStatus, Internal: {} }],
  ['a skipped job', { JobStatus: skipped, Internal: {} }, { JobStatus, Internal: { SkippedRun: 'iteration' } }],
  ['a scheduled job', { JobStatus: skipped, Internal: { Cron } }, { JobStatus, Internal: { Cron } }],
  ['a kept completion', { Internal: { KeepsCompletion: true } }, { Internal: { SkippedRun: 'keeps-tasks' } }],
  ['a lost completion', { Internal: { CompletedBeforeRestore: true } }, { Internal: { SkippedRun: 'no-tasks' } }],
])('%s is read and written in the form of version 0.6', (_name, stored, service) => {
  expect(fromStoredForm('service', stored)).toEqual(service);
  expect(toStoredForm('service', service as Service)).toEqual(stored);
});

test('a service with both flags of version 0.6 has no slots', () => {
  const stored = { Internal: { KeepsCompletion: true, CompletedBeforeRestore: true } };
  expect(fromStoredForm('service', stored)).toEqual({ Internal: { SkippedRun: 'no-tasks' } });
});
