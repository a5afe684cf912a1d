import { expect, test, vi } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import type { Finding } from '../../diagnostics/index.ts';
import { RECHECK_INTERVAL_MS, RequirementReport } from './requirement-report.ts';

test('reports an outdated program until it is replaced, and then stops checking', async () => {
  const clock = new ManualClock(0);
  const findings: Finding[] = [{ name: 'restic', state: 'note', detail: 'too old', fix: 'upgrade it' }];
  const onChange = vi.fn();
  const report = new RequirementReport({ clock, log: { warn: vi.fn() }, check: async () => findings, onChange });
  const running = report.run();
  await expect.poll(() => report.unmet).toEqual(['restic: too old. To fix it: upgrade it']);

  findings.pop();
  clock.advance(RECHECK_INTERVAL_MS);
  await running;
  expect(report.unmet).toEqual([]);
  expect(onChange).toHaveBeenCalledTimes(2);
});
