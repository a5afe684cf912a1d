import type { Clock, Instant, Random } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../replication/index.ts';
import type { Fence, RemoteManager } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';
import type { Admission } from '../membership/index.ts';
import type { Proposer } from '../proposer.ts';
import type { AskManager } from './endpoints/drain-round.ts';

/** What the connection itself shows of the other side. */
export interface Peer {
  /** From the agent's certificate; absent inside one process. */
  readonly nodeId?: NodeId;
  /** Without port. */
  readonly address?: string;
}

export interface DispatcherOptions {
  /** This manager's own node. */
  readonly nodeId: NodeId;
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit' | 'submitAll'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly storeNow: () => Instant;
  /** Time in which this process ran, ms: silence is measured by it. */
  readonly awakeNow: () => Instant;
  /** The place in the cluster's history that `view` shows. */
  readonly fence: () => Fence;
  /** Resolves when `view` shows all that was committed before this call. */
  readonly caughtUp: () => Promise<void>;
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
  readonly admission: Pick<Admission, 'trust' | 'join' | 'refusals'>;
  /** Those that an agent may have its session with; the same list as long as they are the same. */
  readonly managers: () => readonly RemoteManager[];
  /** Asks another manager whether its nodes know of a change; absent where there is no way to others. */
  readonly askManager?: AskManager;
  /** Tasks of one message of assignments: `MAX_PART_TASKS` unless a test wants fewer. */
  readonly partTasks?: number;
}
