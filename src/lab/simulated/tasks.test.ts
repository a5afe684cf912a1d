import { describe, expect, test } from 'vitest';
import { ManualClock } from '../../../test/support/base/manual-clock.ts';
import { SeededRandom } from '../../../test/support/base/seeded-random.ts';
import { DRAIN_TIMEOUT_MS } from '../../agent/index.ts';
import type { TaskId, TaskState } from '../../model/index.ts';
import type { AssignedTask } from '../../rpc/index.ts';
import { JOB_MS, SimulatedTasks, START_MS } from './tasks.ts';

const ID = 'task' as TaskId;
const onNetwork = { NetworksAttachments: [{ Network: 'back', Addresses: ['10.0.1.2/24'] }] };

function setUp(fields: object = {}) {
  const clock = new ManualClock();
  const states: TaskState[] = [];
  const outbox = { put: (_id: TaskId, { State }: { State: TaskState }) => states.push(State), forget: () => undefined };
  const tasks = new SimulatedTasks({ clock, random: new SeededRandom(1), outbox });
  const assign = (DesiredState: AssignedTask['DesiredState']) =>
    tasks.assign({ ID, DesiredState, Status: { State: 'assigned' }, ...fields } as AssignedTask);
  return { clock, states, tasks, assign };
}

describe('a simulated task', () => {
  test('waits in the ready state until it should run', () => {
    const { clock, states, assign } = setUp();
    assign('ready');
    clock.advance(10 * START_MS);
    expect(states).toEqual(['preparing', 'ready']);
    assign('running');
    clock.advance(START_MS);
    assign('shutdown');
    expect(states).toEqual(['preparing', 'ready', 'running', 'shutdown']);
  });

  test('completes if it belongs to a job', () => {
    const { clock, states, assign } = setUp();
    assign('complete');
    clock.advance(START_MS + JOB_MS);
    expect(states).toEqual(['preparing', 'running', 'complete']);
  });

  test('restarts the timeout of its drain for the first new session only', () => {
    const { clock, tasks, assign } = setUp(onNetwork);
    assign('running');
    clock.advance(START_MS);
    assign('shutdown');
    for (let session = 0; session < 2; session++) {
      clock.advance(DRAIN_TIMEOUT_MS - 1);
      tasks.onSessionOpened();
    }
    expect(tasks.runningCount).toBe(1);
    clock.advance(1);
    expect(tasks.undrainedCount).toBe(1);
  });

  test.each(['is drained', 'times out'])('keeps running on a network until its endpoint %s', (outcome) => {
    const { clock, states, tasks, assign } = setUp(onNetwork);
    assign('running');
    clock.advance(START_MS);
    assign('shutdown');
    clock.advance(DRAIN_TIMEOUT_MS - 1);
    expect(tasks.runningCount).toBe(1);
    if (outcome === 'is drained') tasks.onDrained(ID);
    else clock.advance(1);
    expect(states.at(-1)).toBe('shutdown');
    expect(tasks.undrainedCount).toBe(outcome === 'times out' ? 1 : 0);
    expect(tasks.longestDrainMs).toBe(outcome === 'is drained' ? DRAIN_TIMEOUT_MS - 1 : 0);
  });
});
