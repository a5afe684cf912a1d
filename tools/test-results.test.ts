import { expect, test } from 'vitest';
import type { FileReport } from './test-report.ts';
import { TestResults } from './test-results.ts';

const passed: FileReport = {
  path: 'a.test.ts',
  ok: true,
  passed: 2,
  failures: [],
  skips: [],
  logs: 'second',
};
const failed: FileReport = { ...passed, ok: false, passed: 1, failures: ['a.test.ts: timed out'], logs: 'first' };

function resultsOf(...files: readonly FileReport[]): TestResults {
  const results = new TestResults();
  for (const file of files) results.addFile(file);
  return results;
}

test('reports a file that passes when it is repeated as flaky, with the logs of its failure', () => {
  const results = resultsOf(failed, passed);
  expect(results.summary()).toContain(
    'FLAKY a.test.ts: timed out\nLogs: first\n\n2 passed, 0 failed, 0 skipped, 1 flaky file\n',
  );
});

test.each([
  ['fails again', failed],
  ['is canceled', { ...passed, ok: false }],
])('keeps the failure of a file whose repetition %s', (_outcome, repetition) => {
  const results = resultsOf(failed, repetition);
  expect(results.summary()).toContain('FAILED a.test.ts: timed out\nLogs: first\n\n1 passed, 1 failed, 0 skipped\n');
});

test.each([
  ['first', failed, passed],
  ['second', passed, failed],
])('reports a file that fails only on the %s platform as failed', (_position, first, second) => {
  const results = new TestResults();
  results.addFile(first, 'bookworm');
  results.addFile(second, 'trixie');
  expect(results.summary()).toContain('3 passed, 1 failed, 0 skipped\n');
});
