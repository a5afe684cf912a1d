import { expect, test } from 'vitest';
import type { Transaction } from '../../../src/store/index.ts';
import { type DrainScenario, drainScenario, only } from '../../support/control/drain-scenario.ts';
import { toImageWith, web } from '../../support/control/specs.ts';
import type { World } from '../world/world.ts';
import { updatesMatchConfig } from './updates-match-config.ts';

const startFirst = { Order: 'start-first' } as const;

/** Creates a service with one task and collects the invariant's failures from then on. */
function observedScene(): DrainScenario & { readonly failures: readonly string[] } {
  const failures: string[] = [];
  const fail = (_: string, text: string) => failures.push(text);
  // The invariant only uses these members of the simulated world.
  const { onCommit } = updatesMatchConfig.observe({ fail, managers: () => [{}] } as unknown as World);
  const fixture = drainScenario(web(1));
  fixture.world.store.onCommit((commit) => onCommit?.(commit, fixture.world.view));
  return { ...fixture, failures };
}

test('fails a start-first update that shuts down the old task when it creates the new one', () => {
  const { world, ID, failures } = observedScene();
  const old = only(world.running(ID));
  world.updateService(ID, toImageWith('web:2', startFirst));
  const stop = { kind: 'put', table: 'task', object: { ...old, DesiredState: 'shutdown' } } as const;
  world.apply([...world.decide(), { preconditions: [], changes: [stop] }]);
  expect(failures).toEqual(['web.1 was shut down before its successor was running']);
});

// Regression test for seed 652.
test.each(['in the same entry', 'in the previous entry'])(
  'does not blame the update for a shutdown caused by a lost node that returns %s',
  (when) => {
    const { world, ID, from, failures } = observedScene();
    world.agents.setBehavior('web:2', { prepareMs: 1_000_000 });
    world.updateService(ID, toImageWith('web:2', startFirst));
    world.run(5);
    const nodeReturns: Transaction = {
      preconditions: [],
      changes: [{ kind: 'put', table: 'node', object: world.node(from) }],
    };
    world.updateService(ID, toImageWith('web:3', startFirst));
    world.setState(from, 'down');
    const decisions = world.decide();
    if (when === 'in the previous entry') world.apply([nodeReturns]);
    world.apply(when === 'in the previous entry' ? decisions : [...decisions, nodeReturns]);
    expect(only(world.running(ID)).DesiredState).toBe('shutdown');
    expect(failures).toEqual([]);
  },
);
