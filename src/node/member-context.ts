import type {
  AnonymousVolumes,
  CheckVolume,
  FindDatabases,
  FindUnmountedDisk,
  ProjectMounts,
  StopStandIns,
} from '../agent/index.ts';
import type { Stopwatch } from '../base/index.ts';
import type { LeaderIo } from '../control/index.ts';
import type { NodeCopies, VolumePool } from '../volumes/index.ts';
import type { EngineContext, NodeEnvironment } from './context.ts';
import type { NodeEngine } from './runtime/node-engine.ts';
import type { SpaceRequests } from './space-requests.ts';

/** What the node lifecycle needs to run. */
export interface MemberContext extends EngineContext, NodeEnvironment {
  readonly node: NodeEngine;
  readonly metrics: {
    readonly timeCommit: Stopwatch;
    /** Shared memory in which the Raft thread records its fsync latency. */
    readonly syncs: { readonly memory: SharedArrayBuffer };
  };
  /** The I/O for the leader's jobs that only a whole daemon has. */
  readonly leaderIo?: Pick<LeaderIo, 'volumes' | 'notifications'>;
  /** Undefined for a simulated engine, which has no volumes. */
  readonly checkVolume?: CheckVolume;
  readonly volumesInUseAtStart?: ReadonlySet<string>;
  readonly findDatabases?: FindDatabases;
  readonly findUnmountedDisk?: FindUnmountedDisk;
  readonly stopStandIns?: StopStandIns;
  readonly projectMounts?: ProjectMounts;
  readonly anonymousVolumes?: AnonymousVolumes;
  readonly pool?: Pick<VolumePool, 'problem' | 'warning' | 'exists' | 'isSupported' | 'monitor' | 'releaseSpace'>;
  readonly copies?: Pick<
    NodeCopies,
    | 'hasTrashedVolumes'
    | 'trashedVolumes'
    | 'purge'
    | 'earlyDeletion'
    | 'freeDiskSpace'
    | 'deletePreviewVolume'
    | 'warning'
  >;
  /** Reports whether this node is the primary or the standby of a volume. */
  readonly takesPartInStandby?: () => boolean;
  /** Undefined for a simulated engine, which stores nothing. */
  readonly space?: SpaceRequests;
  /** Terminates the process. */
  readonly fatal: (error: Error) => void;
}
