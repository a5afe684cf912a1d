import { RucheError } from '../../../src/base/index.ts';
import { equalCanonical, kindNames } from '../../../src/model/index.ts';
import { idOf, type View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import { noteRollbacks } from './acknowledged-writes-persist.ts';
import type { Invariant } from './invariant.ts';

/** Looks, one a second, from one comparison of all stores to the next. */
const COMPARED_EVERY = 5;

/** Two elections with all their chance, and the first entries. */
const LED_WITHIN: Micros = ms(8_000);

/** From the entry that makes a leader a worker until the next one leads: less than it takes followers to miss a leader. */
const HANDED_OVER_WITHIN: Micros = ms(500);

/** What only several managers can get wrong: a term has one leader, and equal entries make equal stores. */
export const managersAgree: Invariant = {
  name: 'managers-agree',
  about: 'a term has one leader, and managers that applied the same entries hold the same',
  observe: (world) => {
    const leaders = new Map<number, string>();
    let looks = 0;
    return {
      led: ({ name }, term) => {
        const known = leaders.get(term) ?? name;
        leaders.set(term, name);
        if (known !== name) world.fail('managers-agree', `${known} and ${name} lead in term ${term}`);
      },
      looked: (view) => {
        if (view === undefined || !world.hasSeveralManagers || ++looks % COMPARED_EVERY !== 0) return;
        for (const { host, manager } of world.managers()) {
          const own = manager.view();
          if (own === view || own.index !== view.index) continue;
          world.count('branch stores compared');
          const difference = differenceOf(own, view);
          if (difference !== undefined)
            world.fail('managers-agree', `at entry ${own.index} ${host.name} and the leader differ: ${difference}`);
        }
      },
    };
  },
};

function differenceOf(one: View, other: View): string | undefined {
  if (one.storeTime !== other.storeTime) return 'store time';
  for (const table of kindNames) {
    if (one.count(table) !== other.count(table)) return `${one.count(table)} and ${other.count(table)} of ${table}`;
    for (const object of one.list(table)) {
      const id = idOf(object);
      if (!equalCanonical(other.get(table, id), object)) return `${table} ${id}`;
    }
  }
  return undefined;
}

/** Without a leader nothing goes on: there is one soon after the last fault of a manager. */
export const leadershipReturns: Invariant = {
  name: 'leadership-returns',
  about: 'managers that no fault touches have a leader within seconds',
  observe: (world) => {
    let handedOverBy: Micros = 0;
    return {
      committed: ({ changes }) => {
        for (const { table, id, before, after } of changes) {
          const isDemoted = table === 'node' && before?.Spec.Role === 'manager' && after?.Spec.Role === 'worker';
          if (isDemoted && id === world.leader()?.nodeId) handedOverBy = world.timeline.now + HANDED_OVER_WITHIN;
        }
      },
      looked: (view) => {
        if (view !== undefined || !world.hasSeveralManagers || world.timeline.now < handedOverBy) return;
        const since = world.timeline.now - world.calmSince();
        if (since > LED_WITHIN)
          world.fail('leadership-returns', `no manager leads, ${since / 1_000_000} s after the last fault`);
      },
    };
  },
};

/** Every manager serves reads: behind a barrier each shows what any client was told before. */
export const readsAreCurrent: Invariant = {
  name: 'reads-are-current',
  about: 'a read on any manager shows all that was acknowledged before it began',
  observe: (world) => ({
    looked: (led) => {
      if (!world.hasSeveralManagers) return;
      for (const running of world.managers()) {
        const { host, manager } = running;
        const before = world.ledger.version;
        const saw = world.ledger.read(host.name);
        world.readBarrier(running).then(
          () => {
            saw(manager.view());
            if (led !== undefined && world.view() === led) noteRollbacks(world, led.index, manager.view());
            // What was told meanwhile need not be there yet.
            if (world.ledger.version !== before) return;
            world.count(`branch read on a ${manager.leadership().role}`);
            check(world, host.name, manager.view());
          },
          (error: unknown) => {
            if (!(error instanceof RucheError)) throw error;
            world.count(`branch read refused: ${error.code}`);
          },
        );
      }
    },
  }),
};

function check(world: World, name: string, view: View): void {
  const [first] = world.ledger.differences(view);
  if (first !== undefined) world.fail('reads-are-current', `on ${name}: ${first}`);
}
