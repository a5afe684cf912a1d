import type { Clock, Random, Stopwatch } from '../base/index.ts';
import type { Loop, Quarantined } from '../control/index.ts';
import type { NodeId, RucheVersion } from '../model/index.ts';
import type { ManagerLog, NextTurn, SnapshotWishes, StoreLine } from '../replication/index.ts';
import type { Transaction } from '../store/index.ts';
import type { AskManager } from './dispatcher/index.ts';

export interface ManagerOptions extends SnapshotWishes {
  readonly nodeId: NodeId;
  /** To its log, which runs elsewhere: `LogServer` at the other end. */
  readonly line: StoreLine;
  /** The first entry of a new swarm; of no effect where there is a cluster already. */
  readonly bootstrap?: Transaction;
  /** Too many of the other managers are lost for good: this one goes on without them, from what it has, in this epoch (`epochAfter`). */
  readonly survivorEpoch?: number;
  /** What runs here; a test has others than this version. */
  readonly runs?: RucheVersion;
  readonly clock: Clock;
  /** For certificates; `clock` where that is one and the same. */
  readonly wall?: Pick<Clock, 'now'>;
  readonly random: Random;
  readonly log: ManagerLog;
  /** Called once, when the state can't be trusted any more: the process must end. */
  readonly onFatal: (error: Error) => void;
  /** All of `control/` unless a test wants others. */
  readonly loops?: readonly Loop[];
  /** Measures each entry from its proposal until it is applied here. */
  readonly timeCommit?: Stopwatch;
  readonly onQuarantined?: (report: Quarantined) => void;
  /**
   * Called once, when the cluster has taken this manager out of its log: it decides nothing any more, and its agent has no session. The daemon
   * stops it, and goes on as what the cluster says that its node is now: a worker, most often. Only then may the log be deleted.
   */
  readonly onRemoved?: () => void;
  /** A snapshot took the place of `view`: whoever follows commits has missed some. */
  readonly onRestored?: () => void;
  readonly nextTurn?: NextTurn;
  /** How this manager asks others whether their nodes know of a change; absent where there are none. */
  readonly askManager?: AskManager;
  /** Tasks of one message of assignments, where a test wants fewer than there fit. */
  readonly partTasks?: number;
}
