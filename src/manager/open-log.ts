import { entriesForSlowFollowers, oldSnapshots, snapshotInterval } from '../model/index.ts';
import { type LinkedLog, type NextTurn, openLinkedLog, type StoreMachine } from '../replication/index.ts';
import type { Store } from '../store/index.ts';
import type { ManagerOptions } from './manager-options.ts';
import type { StoreClock } from './store-clock.ts';

interface Parts {
  readonly store: Store;
  readonly machine: StoreMachine;
  readonly storeClock: StoreClock;
  readonly nextTurn: NextTurn;
}

export interface OpenedLog {
  readonly log: LinkedLog;
  /** Resolves when the cluster goes on without this manager. */
  readonly removal: Promise<void>;
}

/** Has the state of a manager's log applied, wherever it runs. Leaves nothing open when it rejects. */
export async function openManagerLog(options: ManagerOptions, parts: Parts): Promise<OpenedLog> {
  const { promise: removal, resolve: onRemoved } = Promise.withResolvers<void>();
  const { line, clock, onFatal, isSnapshotWanted, onSnapshot = () => undefined } = options;
  const { store, machine, storeClock, nextTurn } = parts;
  const spec = () => store.cluster()?.Spec ?? {};
  const pulse = () => ({
    storeTime: storeClock.now(),
    snapshotInterval: snapshotInterval(spec()),
    entriesForSlowFollowers: entriesForSlowFollowers(spec()),
    oldSnapshots: oldSnapshots(spec()),
    isSnapshotWanted: isSnapshotWanted?.() === true,
  });
  const log = await openLinkedLog({ line, machine, clock, nextTurn, pulse, onFatal, onRemoved, onSnapshot });
  return { log, removal };
}
