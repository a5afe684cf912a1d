import { RucheError } from '../../../src/base/index.ts';
import { equalCanonical, kindNames } from '../../../src/model/index.ts';
import { idOf, type View } from '../../../src/store/index.ts';
import { type Micros, ms } from '../virtual/index.ts';
import type { World } from '../world/world.ts';
import { recordRollbacks } from './acknowledged-writes-persist.ts';
import type { Invariant } from './invariant.ts';

/** Number of checks, one per second, between two comparisons of all stores. */
const COMPARE_INTERVAL_CHECKS = 5;

/** Time for two elections with the longest randomized timeouts, plus the first commits. */
const ELECTED_WITHIN: Micros = ms(8_000);

/**
 * Time limit from the entry that demotes the leader until a new leader is elected. It is shorter than the election
 * timeout.
 */
const TRANSFERRED_WITHIN: Micros = ms(500);

/** Checks Raft safety: each term has at most one leader, and the same entries produce the same store. */
export const managersAgree: Invariant = {
  name: 'managers-agree',
  description: 'each term has one leader, and managers that applied the same entries have identical stores',
  observe: (world) => {
    const leaders = new Map<number, string>();
    let checks = 0;
    return {
      // A backup starts a new log, whose terms repeat those of the old one.
      onFault: (_host, { kind }) => {
        if (kind === 'restore') leaders.clear();
      },
      onElected: ({ name }, term) => {
        const firstLeader = leaders.get(term) ?? name;
        leaders.set(term, name);
        if (firstLeader !== name)
          world.fail('managers-agree', `${firstLeader} and ${name} are both leaders in term ${term}`);
      },
      onTick: (view) => {
        if (view === undefined || !world.hasSeveralManagers || ++checks % COMPARE_INTERVAL_CHECKS !== 0) return;
        for (const { host, manager } of world.managers()) {
          const localView = manager.view();
          if (localView === view || localView.index !== view.index) continue;
          world.count('branch stores compared');
          const difference = findDifference(localView, view);
          if (difference !== undefined)
            world.fail(
              'managers-agree',
              `at entry ${localView.index} ${host.name} and the leader differ: ${difference}`,
            );
        }
      },
    };
  },
};

function findDifference(one: View, other: View): string | undefined {
  if (one.storeTime !== other.storeTime) return 'store time';
  for (const table of kindNames) {
    if (one.count(table) !== other.count(table))
      return `${one.count(table)} versus ${other.count(table)} ${table} objects`;
    for (const object of one.list(table)) {
      const id = idOf(object);
      if (!equalCanonical(other.get(table, id), object)) return `${table} ${id}`;
    }
  }
  return undefined;
}

/** Checks Raft liveness: a leader is elected soon after the last fault on a manager. */
export const leadershipReturns: Invariant = {
  name: 'leadership-returns',
  description: 'managers elect a leader within seconds when no fault affects them',
  observe: (world) => {
    let transferDeadline: Micros = 0;
    return {
      onCommit: ({ changes }) => {
        for (const { table, id, before, after } of changes) {
          const isDemoted = table === 'node' && before?.Spec.Role === 'manager' && after?.Spec.Role === 'worker';
          if (isDemoted && id === world.leader()?.nodeId) transferDeadline = world.timeline.now + TRANSFERRED_WITHIN;
        }
      },
      onTick: (view) => {
        if (view !== undefined || !world.hasSeveralManagers || world.timeline.now < transferDeadline) return;
        const since = world.timeline.now - world.faultFreeSince();
        if (since > ELECTED_WITHIN)
          world.fail('leadership-returns', `there is no leader ${since / 1_000_000} s after the last fault`);
      },
    };
  },
};

/** Checks that a read on any manager, after a read barrier, includes every write that was acknowledged before it. */
export const readsAreCurrent: Invariant = {
  name: 'reads-are-current',
  description: 'a read on any manager includes every write that was acknowledged before the read started',
  observe: (world) => ({
    onTick: (leaderView) => {
      if (!world.hasSeveralManagers) return;
      for (const running of world.managers()) {
        const { host, manager } = running;
        const before = world.ledger.version;
        const recordRead = world.ledger.read(host.name);
        world.readBarrier(running).then(
          () => {
            recordRead(manager.view());
            if (leaderView !== undefined && world.view() === leaderView)
              recordRollbacks(world, leaderView.index, manager.view());
            // The read does not have to include writes that were acknowledged after it started.
            if (world.ledger.version !== before) return;
            world.count(`branch read on a ${manager.leadership().role}`);
            checkRead(world, host.name, manager.view());
          },
          (error: unknown) => {
            if (!(error instanceof RucheError)) throw error;
            world.count(`branch read rejected: ${error.code}`);
          },
        );
      }
    },
  }),
};

function checkRead(world: World, name: string, view: View): void {
  const [first] = world.ledger.differences(view);
  if (first !== undefined) world.fail('reads-are-current', `on ${name}: ${first}`);
}
