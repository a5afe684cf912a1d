import type { AgentStateStorage, TaskFiles } from '../../../src/agent/index.ts';
import type { Clock } from '../../../src/base/index.ts';
import type { LeaderJob, Loop, PlanStep } from '../../../src/control/index.ts';
import type { Engine } from '../../../src/engine/index.ts';
import type { Manager, QueryManager } from '../../../src/manager/index.ts';
import type { VolumeCheck } from '../../../src/model/index.ts';
import type { AgentMessage, HostState, ManagerMessage } from '../../../src/rpc/index.ts';
import type { ChainRunnerOptions, SnapshotStorage, StandbyTransport, VolumeMark } from '../../../src/volumes/index.ts';
import type { RecoveredState, SyncPoint, WriteAheadLog } from '../../../src/wal/index.ts';
import type { JobEnvironment } from './leader-jobs.ts';

/**
 * Injection points of the simulation. By default, they pass everything through unchanged. The self-test injects its
 * bugs here, so that production code needs no test hooks.
 */
export interface Seams {
  /** WAL syncs at this point become no-ops. */
  readonly skipSync: SyncPoint | undefined;
  readonly wal: (log: WriteAheadLog) => WriteAheadLog;
  readonly recovered: (found: RecoveredState) => RecoveredState;
  readonly loops: (loops: readonly Loop[]) => readonly Loop[];
  /** Wraps the individual loops of the service pipeline. */
  readonly serviceLoops: (loops: readonly Loop[]) => readonly Loop[];
  /** Wraps or extends the jobs that do I/O on the leader. */
  readonly jobs: (jobs: readonly LeaderJob[], environment: JobEnvironment) => readonly LeaderJob[];
  /** Wraps the steps that plan a deployment. */
  readonly planSteps: (steps: readonly PlanStep[]) => readonly PlanStep[];
  readonly engine: (engine: Engine) => Engine;
  readonly agentState: (storage: AgentStateStorage) => AgentStateStorage;
  readonly taskFiles: (files: TaskFiles) => TaskFiles;
  /** Intercepts the mark of a volume before a node stores it. */
  readonly volumeMark: (mark: VolumeMark) => VolumeMark;
  /** Wraps the calls with which a node moves snapshots to the trash, and deletes them. */
  readonly snapshotStorage: (storage: SnapshotStorage) => SnapshotStorage;
  /** Intercepts what a node reports about a volume that is about to be copied. */
  readonly sourceCheck: (check: VolumeCheck) => VolumeCheck;
  /** Wraps the calls with which the leader updates a standby. */
  readonly standbyTransport: (transport: StandbyTransport) => StandbyTransport;
  /** Wraps the calls with which the leader stores and deletes the links of continuous backups. */
  readonly chainRepository: (restic: ChainRunnerOptions['restic']) => ChainRunnerOptions['restic'];
  /** Intercepts whether the host of a lost primary responds. */
  readonly hostProbe: (state: HostState) => HostState;
  /** Intercepts a message before it is encoded. Returning `undefined` drops it silently. */
  readonly toAgent: (message: ManagerMessage) => ManagerMessage | undefined;
  readonly toManager: (message: AgentMessage) => AgentMessage | undefined;
  /** Wraps the RPC that checks whether the nodes of another manager have acknowledged a change. */
  readonly queryManager: (query: QueryManager) => QueryManager;
  /** Wraps the clock that a daemon uses for time and timers. */
  readonly clock: (clock: Clock) => Clock;
  /** Wraps the time since the host's boot, as one process of the daemon reads it. */
  readonly hostUptime: (uptimeMs: () => number) => () => number;
  /** The barrier that a reader awaits before it reads a manager's state. */
  readonly readBarrier: (manager: Manager) => Promise<void>;
  /** Injects a bug that acknowledges a request before it is committed. */
  readonly respondsEarly: boolean;
  /** Whether the store shows certificate renewals. Otherwise the dispatcher does not expect the node to reconnect. */
  readonly recordsRenewals: boolean;
}

const identity = <T>(value: T): T => value;

export const defaultSeams: Seams = {
  skipSync: undefined,
  wal: identity,
  recovered: identity,
  loops: identity,
  serviceLoops: identity,
  jobs: identity,
  planSteps: identity,
  engine: identity,
  agentState: identity,
  taskFiles: identity,
  volumeMark: identity,
  snapshotStorage: identity,
  sourceCheck: identity,
  standbyTransport: identity,
  chainRepository: identity,
  hostProbe: identity,
  toAgent: identity,
  toManager: identity,
  queryManager: identity,
  clock: identity,
  hostUptime: identity,
  readBarrier: (manager) => manager.readBarrier(),
  respondsEarly: false,
  recordsRenewals: true,
};
