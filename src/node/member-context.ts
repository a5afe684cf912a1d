import type { Stopwatch } from '../base/index.ts';
import type { LeaderJob } from '../control/index.ts';
import type { EngineContext, NodeEnvironment } from './context.ts';
import type { NodeEngine } from './runtime/node-engine.ts';

/** What the node lifecycle needs to run. */
export interface MemberContext extends EngineContext, NodeEnvironment {
  readonly node: NodeEngine;
  readonly metrics: {
    readonly timeCommit: Stopwatch;
    /** Shared memory in which the Raft thread records its fsync latency. */
    readonly syncs: { readonly memory: SharedArrayBuffer };
  };
  /** The leader jobs that the daemon adds to those of `leader-jobs.ts`. */
  readonly jobs?: readonly LeaderJob[];
  /** Terminates the process. */
  readonly fatal: (error: Error) => void;
}
