import type { AgentStateStorage, TaskFiles } from '../../../src/agent/index.ts';
import type { Clock } from '../../../src/base/index.ts';
import type { Loop } from '../../../src/control/index.ts';
import type { Engine } from '../../../src/engine/index.ts';
import type { AskManager, Manager } from '../../../src/manager/index.ts';
import type { AgentMessage, ManagerMessage } from '../../../src/rpc/index.ts';
import type { Recovered, SyncPoint, WriteAheadLog } from '../../../src/wal/index.ts';

/**
 * Where a world lets something else into its place. By default everything passes unchanged; the self-test puts its bugs here, so that
 * no production code knows of them.
 */
export interface Seams {
  /** Syncs of the log's disk that do nothing. */
  readonly skipSync: SyncPoint | undefined;
  readonly wal: (log: WriteAheadLog) => WriteAheadLog;
  readonly recovered: (found: Recovered) => Recovered;
  readonly loops: (loops: readonly Loop[]) => readonly Loop[];
  /** The loops of the pipeline for services, one by one. */
  readonly serviceLoops: (loops: readonly Loop[]) => readonly Loop[];
  readonly engine: (engine: Engine) => Engine;
  readonly agentState: (storage: AgentStateStorage) => AgentStateStorage;
  readonly taskFiles: (files: TaskFiles) => TaskFiles;
  /** A message as it goes onto the wire; `undefined` loses it without a trace. */
  readonly toAgent: (message: ManagerMessage) => ManagerMessage | undefined;
  readonly toManager: (message: AgentMessage) => AgentMessage | undefined;
  /** How a manager asks others whether their nodes know of a change. */
  readonly askManager: (ask: AskManager) => AskManager;
  /** What a daemon tells the time by, and is woken by. */
  readonly clock: (clock: Clock) => Clock;
  /** What a reader waits for before it looks at what a manager shows. */
  readonly readBarrier: (manager: Manager) => Promise<void>;
  /** When a request's answer is told: before the change is made is a bug. */
  readonly answersEarly: boolean;
}

const same = <T>(value: T): T => value;

export const untouched: Seams = {
  skipSync: undefined,
  wal: same,
  recovered: same,
  loops: same,
  serviceLoops: same,
  engine: same,
  agentState: same,
  taskFiles: same,
  toAgent: same,
  toManager: same,
  askManager: same,
  clock: same,
  readBarrier: (manager) => manager.readBarrier(),
  answersEarly: false,
};
