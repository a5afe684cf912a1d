import type { Clock, Instant, Random } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ManagerLog, NextTurn } from '../../replication/index.ts';
import type { Fence, RemoteManager } from '../../rpc/index.ts';
import type { View } from '../../store/index.ts';
import type { Admission } from '../membership/index.ts';
import type { Proposer } from '../proposer.ts';
import type { QueryManager } from './endpoints/drain-round.ts';

/** The identity of the remote side, as established by the connection itself. */
export interface Peer {
  /** Taken from the agent's certificate. Absent for in-process connections. */
  readonly nodeId?: NodeId;
  /** The remote address, without the port. */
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
  /** Returns the process uptime in milliseconds, excluding suspensions. Heartbeat timeouts are measured with it. */
  readonly uptimeNow: () => Instant;
  /** Returns the position in the cluster's history that `view` reflects. */
  readonly fence: () => Fence;
  /** Resolves when `view` includes everything that was committed before this call. */
  readonly caughtUp: () => Promise<void>;
  /** Returns the whole milliseconds since a moment up to which `view` is known to include every commit, if there is one. */
  readonly confirmedAgoMs?: () => number | undefined;
  /** The extra time that nodes get while managers are behind. See `ClusterLoad`. */
  readonly load: { readonly extraTimeoutMs: number; readonly graceMs: number };
  readonly nextTurn: NextTurn;
  readonly log: ManagerLog;
  readonly admission: Pick<Admission, 'trust' | 'join' | 'rejections'>;
  /** Returns the managers that agents may connect to. It returns the same array until the set changes. */
  readonly managers: () => readonly RemoteManager[];
  /** Absent if other managers cannot be contacted. */
  readonly queryManager?: QueryManager;
  /** The maximum number of tasks per assignments message. Defaults to `MAX_CHUNK_TASKS`; tests use smaller values. */
  readonly maxChunkTasks?: number;
  /** See `workerHeartbeatPeriodMs`. */
  readonly heartbeatMsPerNode?: number | undefined;
}
