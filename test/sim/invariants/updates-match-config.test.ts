import { expect, test } from 'vitest';
import type { Transaction } from '../../../src/store/index.ts';
import { only, type Scene, scene } from '../../support/control/drain-scenario.ts';
import { toImageWith, web } from '../../support/control/specs.ts';
import type { World } from '../world/world.ts';
import { updatesAsAsked } from './updates-match-config.ts';

const startFirst = { Order: 'start-first' } as const;

/** A service of one task, and what the invariant says of it from now on. */
function watched(): Scene & { readonly failures: readonly string[] } {
  const failures: string[] = [];
  const fail = (_: string, text: string) => failures.push(text);
  // All of the simulated world that this invariant asks for.
  const { committed } = updatesAsAsked.observe({ fail, managers: () => [{}] } as unknown as World);
  const made = scene(web(1));
  made.world.store.onCommit((commit) => committed?.(commit, made.world.view));
  return { ...made, failures };
}

test('an update that stops the old task with the creation of the new one does not start first', () => {
  const { world, ID, failures } = watched();
  const old = only(world.running(ID));
  world.updateService(ID, toImageWith('web:2', startFirst));
  const stop = { kind: 'put', table: 'task', object: { ...old, DesiredState: 'shutdown' } } as const;
  world.apply([...world.decide(), { preconditions: [], changes: [stop] }]);
  expect(failures).toEqual(['web.1 is told to stop before its successor runs']);
});

// Found by the simulator, seed 652.
test.each([
  'in the entry of the order',
  'in the entry before',
])('a task that is told to stop since its node was lost is not stopped by the update: the node is back %s', (when) => {
  const { world, ID, from, failures } = watched();
  world.agents.behave('web:2', { prepareMs: 1_000_000 });
  world.updateService(ID, toImageWith('web:2', startFirst));
  world.run(5);
  const back: Transaction = { preconditions: [], changes: [{ kind: 'put', table: 'node', object: world.node(from) }] };
  world.updateService(ID, toImageWith('web:3', startFirst));
  world.setState(from, 'down');
  const orders = world.decide();
  if (when === 'in the entry before') world.apply([back]);
  world.apply(when === 'in the entry before' ? orders : [...orders, back]);
  expect(only(world.running(ID)).DesiredState).toBe('shutdown');
  expect(failures).toEqual([]);
});
