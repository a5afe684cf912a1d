import { expect, test } from 'vitest';
import type { ServiceId, Task, TaskState } from '../../model/index.ts';
import { ServiceTotals } from './service-totals.ts';

const ServiceID = 'web' as ServiceId;
const states = ['pending', 'running', 'complete', 'failed'] as const;

/** Returns a stub with only the fields that the totals read. */
const task = (State: TaskState, DesiredState: TaskState) => ({ ServiceID, Status: { State }, DesiredState }) as Task;
const tasks = states.flatMap((state) => [task(state, 'running'), task(state, 'shutdown')]);

function totalsAfter(...versions: readonly Task[]) {
  const totals = new ServiceTotals(() => true);
  for (const [at, version] of versions.entries()) totals.replace(versions[at - 1], version);
  return totals.of(ServiceID);
}

test('counts only the latest version of a task, after every change of its state or its desired state', () => {
  for (const before of tasks)
    for (const after of tasks)
      expect(totalsAfter(before, after), JSON.stringify([before, after])).toEqual(totalsAfter(after));
});
