import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { randomCases } from '../../../test/support/tier.ts';
import { type ContainerId, compareStates, type DesiredState, isTerminal, type TaskStatus } from '../../model/index.ts';
import { type ContainerInfo, createdContainerInfo } from './container-info.ts';
import type { TaskEvent, TaskMachine } from './events.ts';
import { advance, newTask, nextDeadline } from './state-machine.ts';

/** A random event in the state machine's environment. */
type Action =
  | { readonly kind: 'desire'; readonly state: DesiredState }
  | { readonly kind: 'unassign' | 'list' | 'inspect' | 'outage' | 'manager' | 'drain' }
  | { readonly kind: 'finish'; readonly outcome: 'done' | 'temporary' | 'final' | 'doneButReportsFailure' }
  | { readonly kind: 'exit'; readonly code: number }
  | { readonly kind: 'wait'; readonly ms: number };

const action: fc.Arbitrary<Action> = fc.oneof(
  fc.record({
    kind: fc.constant('desire' as const),
    state: fc.constantFrom<DesiredState>('ready', 'running', 'complete', 'shutdown', 'remove'),
  }),
  fc.record({
    kind: fc.constantFrom(
      'unassign' as const,
      'list' as const,
      'inspect' as const,
      'outage' as const,
      'manager' as const,
      'drain' as const,
    ),
  }),
  fc.record({
    kind: fc.constant('finish' as const),
    outcome: fc.constantFrom('done' as const, 'temporary' as const, 'final' as const, 'doneButReportsFailure' as const),
  }),
  fc.record({ kind: fc.constant('exit' as const), code: fc.constantFrom(0, 1, 137) }),
  fc.record({ kind: fc.constant('wait' as const), ms: fc.integer({ min: 1, max: 40_000 }) }),
);

/** A fake engine with at most one container for the task, driven by the state machine's steps. */
class FakeEnvironment {
  machine: TaskMachine;
  now = 1000;
  container: ContainerInfo | undefined;
  starts = 0;
  isForgotten = false;

  constructor(desired: DesiredState) {
    const status: TaskStatus = { Timestamp: '1970-01-01T00:00:00Z', State: 'assigned', Message: 'm' };
    this.machine = newTask({ desired, status, policy: { restartsOffline: true, isLoadBalanced: true } });
  }

  dispatch(event: TaskEvent): void {
    if (this.isForgotten) return;
    const before = this.machine.status;
    const { machine, effects } = advance(this.machine, event, this.now);
    this.machine = machine;
    let last = before;
    for (const effect of effects) {
      if (effect.kind === 'forget') this.isForgotten = true;
      if (effect.kind !== 'report') continue;
      expect(compareStates(effect.status.State, last.State)).toBeGreaterThanOrEqual(0);
      expect(effect.status.Message).not.toBe('');
      last = effect.status;
    }
    expect(last).toEqual(machine.status);
    if (effects.some((effect) => effect.kind === 'run' && effect.step === 'start'))
      expect(isTerminal(machine.status.State)).toBe(false);
  }

  finish(outcome: 'done' | 'temporary' | 'final' | 'doneButReportsFailure'): void {
    const { step } = this.machine;
    if (step === undefined) return;
    const { token } = step;
    if (outcome === 'done' || outcome === 'doneButReportsFailure') this.perform(step.kind);
    if (outcome === 'done') this.dispatch({ kind: 'done', token, container: this.container });
    else this.dispatch({ kind: 'failed', token, text: 'no', temporary: outcome !== 'final' });
    // Engine events reveal the effect of a call that reported failure.
    if (outcome === 'doneButReportsFailure') this.dispatch({ kind: 'inspected', container: this.container });
  }

  perform(step: string): void {
    if (step === 'create') {
      this.container ??= createdContainerInfo(`c${this.starts}` as ContainerId);
    } else if (step === 'start' && this.container !== undefined && this.container.phase !== 'running') {
      this.starts += 1;
      this.container = { ...this.container, phase: 'running', pid: 1, startedAt: new Date(this.now).toISOString() };
    } else if (step === 'stop') this.exit(143);
    else if (step === 'remove') this.container = undefined;
  }

  exit(code: number): void {
    if (this.container?.phase === 'running')
      this.container = { ...this.container, phase: 'exited', pid: 0, exitCode: code };
  }

  apply(action: Action): void {
    if (action.kind === 'desire') this.dispatch({ kind: 'desired', state: action.state });
    else if (action.kind === 'unassign') this.dispatch({ kind: 'unassigned' });
    else if (action.kind === 'list') this.dispatch({ kind: 'listed', container: this.container, isAfterReboot: false });
    else if (action.kind === 'inspect') this.dispatch({ kind: 'inspected', container: this.container });
    else if (action.kind === 'outage') this.dispatch({ kind: 'engineLost', text: 'away' });
    else if (action.kind === 'manager') this.dispatch({ kind: 'managerReached' });
    else if (action.kind === 'drain') this.dispatch({ kind: 'drained' });
    else if (action.kind === 'finish') this.finish(action.outcome);
    else if (action.kind === 'exit') this.exit(action.code);
    else if (action.kind === 'wait') this.wait(action.ms);
  }

  wait(ms: number): void {
    this.now += ms;
    this.dispatch({ kind: 'wake' });
    // An overdue deadline would wake the state machine in an endless loop.
    if (!this.isForgotten) expect(nextDeadline(this.machine) ?? Number.POSITIVE_INFINITY).toBeGreaterThan(this.now);
  }

  /** Runs until the state is stable, with a healthy engine and no other events. */
  settle(): void {
    this.dispatch({ kind: 'listed', container: this.container, isAfterReboot: false });
    for (let round = 0; round < 30 && !this.isForgotten; round++) {
      this.dispatch({ kind: 'inspected', container: this.container });
      if (this.machine.step !== undefined) this.finish('done');
      else if (nextDeadline(this.machine) !== undefined) this.wait(60_000);
      else return;
    }
  }
}

test('for any event sequence, a task never regresses, starts at most once and reaches its desired state', async () => {
  const desired = fc.constantFrom<DesiredState>('ready', 'running', 'complete');
  await fc.assert(
    fc.property(desired, fc.array(action, { maxLength: 40 }), (first, actions) => {
      const env = new FakeEnvironment(first);
      for (const next of actions) env.apply(next);
      env.settle();
      expect(env.starts).toBeLessThanOrEqual(1);
      const { machine } = env;
      if (machine.isRemoved) {
        expect([env.isForgotten, env.container]).toEqual([true, undefined]);
        return;
      }
      expect(machine.step).toBeUndefined();
      const { State } = machine.status;
      if (compareStates(machine.desired, 'shutdown') >= 0) expect(isTerminal(State)).toBe(true);
      else if (machine.desired === 'ready') expect(State === 'ready' || isTerminal(State)).toBe(true);
      else expect(State === 'running' || isTerminal(State)).toBe(true);
      expect(env.container?.phase === 'running').toBe(State === 'running');
    }),
    { numRuns: randomCases(3000) },
  );
});
