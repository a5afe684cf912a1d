import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AgentWorld, complete, increment, task } from '../../test/support/agent/world.ts';
import { randomCases } from '../../test/support/tier.ts';
import { compareStates, type DesiredState, isTerminal, type TaskId } from '../model/index.ts';

/** An event that can happen to a node. */
type Action =
  | { readonly kind: 'add' | 'remove' | 'exit' | 'externalRemoval'; readonly taskIndex: number }
  | { readonly kind: 'setDesiredState'; readonly taskIndex: number; readonly state: DesiredState }
  | { readonly kind: 'advance'; readonly ms: number }
  | {
      readonly kind:
        | 'crash'
        | 'reboot'
        | 'engineDown'
        | 'engineHangs'
        | 'engineUp'
        | 'managerDown'
        | 'managerUp'
        | 'repeat'
        | 'late';
    };

const taskIndex = fc.integer({ min: 0, max: 3 });
const action: fc.Arbitrary<Action> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant('add' as const), taskIndex }) },
  fc.record({ kind: fc.constantFrom('remove' as const, 'exit' as const, 'externalRemoval' as const), taskIndex }),
  {
    weight: 2,
    arbitrary: fc.record({
      kind: fc.constant('setDesiredState' as const),
      taskIndex,
      state: fc.constantFrom<DesiredState>('running', 'shutdown', 'remove'),
    }),
  },
  {
    weight: 6,
    arbitrary: fc.record({
      kind: fc.constant('advance' as const),
      ms: fc.oneof(fc.integer({ min: 0, max: 150 }), fc.integer({ min: 200, max: 20_000 })),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({
      kind: fc.constantFrom(
        'crash' as const,
        'reboot' as const,
        'engineDown' as const,
        'engineHangs' as const,
        'engineUp' as const,
        'managerDown' as const,
        'managerUp' as const,
        'repeat' as const,
        'late' as const,
      ),
    }),
  },
);

/** Models the cluster side: the desired tasks and the assignment messages that describe them. */
class Scenario {
  readonly world = new AgentWorld({ behave: () => ({ stopMs: 30 }) });
  readonly desired = new Map<string, DesiredState>();
  #index = 1;
  #previous = complete(1, []);

  async apply(action: Action): Promise<void> {
    const { world, desired } = this;
    const id = 'taskIndex' in action ? `t${action.taskIndex}` : '';
    // A removed task never returns. Its replacement has a new ID.
    const current = [...desired.keys()].find((one) => one.startsWith(`${id}-`)) ?? '';
    if (action.kind === 'advance') await world.advance(action.ms);
    else if (action.kind === 'add' && current === '') this.#assign(`${id}-${this.#index}`, 'running');
    else if (action.kind === 'setDesiredState' && desired.has(current)) this.#assign(current, action.state);
    else if (action.kind === 'remove' && desired.has(current)) this.#unassign(current);
    else if (action.kind === 'exit') world.engine.container(`web.1.${current}`)?.exit(4);
    else if (action.kind === 'externalRemoval') this.#removeExternally(current);
    else if (action.kind === 'crash') await world.restart();
    else if (action.kind === 'reboot') await world.reboot();
    else if (action.kind === 'engineDown') world.engine.setAvailability('down');
    else if (action.kind === 'engineHangs') world.engine.setAvailability('hangs');
    else if (action.kind === 'engineUp') world.engine.setAvailability('up');
    else if (action.kind === 'managerDown') world.manager.goDown();
    else if (action.kind === 'managerUp') world.manager.isUp = true;
    else if (action.kind === 'repeat') world.manager.assign(this.#completeAssignments());
    else if (action.kind === 'late') world.manager.assign(this.#previous);
    // A new session always starts with the complete, current assignments, regardless of the last message.
    world.manager.assignments = this.#completeAssignments();
  }

  #assign(id: string, state: DesiredState): void {
    const now = this.desired.get(id);
    if (now !== undefined && compareStates(state, now) <= 0) return;
    this.#step();
    this.desired.set(id, state);
    this.world.manager.assign(
      increment(this.#index - 1, this.#index, {
        tasks: [task(id, state)],
        templates: this.#completeAssignments().templates,
      }),
    );
  }

  #unassign(id: string): void {
    this.#step();
    this.desired.delete(id);
    this.world.manager.assign(increment(this.#index - 1, this.#index, { removedTasks: [id as TaskId] }));
  }

  #step(): void {
    this.#previous = this.#completeAssignments();
    this.#index += 1;
  }

  #completeAssignments() {
    return complete(
      this.#index,
      [...this.desired].map(([id, state]) => task(id, state)),
    );
  }

  #removeExternally(id: string): void {
    const container = this.world.engine.container(`web.1.${id}`);
    if (container !== undefined)
      this.world.engine
        .removeContainer(container.id, new AbortController().signal)
        .catch(() => 'the engine is unavailable');
  }
}

test('converges to the assignments after any sequence of events, without state regressions or leaked containers', async () => {
  await fc.assert(
    fc.property(fc.array(action, { minLength: 4, maxLength: 30 }), async (actions) => {
      const scenario = new Scenario();
      const { world, desired } = scenario;
      await world.start();
      for (const one of actions) await scenario.apply(one);
      world.engine.setAvailability('up');
      world.manager.isUp = true;
      await world.advance(200_000);
      const statuses = world.agent.statuses();
      expect([...statuses.keys()].sort()).toEqual([...desired.keys()].sort());
      for (const [id, state] of desired) {
        const status = statuses.get(id as TaskId);
        expect(world.manager.stateOf(id)).toBe(status?.State);
        if (compareStates(state, 'shutdown') >= 0) expect(status !== undefined && isTerminal(status.State)).toBe(true);
        else expect(status?.State === 'running' || (status !== undefined && isTerminal(status.State))).toBe(true);
        expect(world.engine.container(`web.1.${id}`)?.isRunning ?? false).toBe(status?.State === 'running');
      }
      for (const { name } of world.engine.containers()) expect(desired.has(name.slice('web.1.'.length))).toBe(true);
      for (const id of desired.keys()) {
        const terminalStates = world.manager.statesOf(id).filter(isTerminal);
        expect(new Set(terminalStates).size).toBeLessThanOrEqual(1);
      }
      await world.crash();
    }),
    { numRuns: randomCases(150) },
  );
});
