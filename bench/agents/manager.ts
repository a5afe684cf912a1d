import { monitorEventLoopDelay } from 'node:perf_hooks';
import { systemClock, systemRandom } from '../../src/daemon/system.ts';
import type { Manager } from '../../src/manager/index.ts';
import { type Node, newId, type Service, type ServiceId } from '../../src/model/index.ts';
import { registerManagerHandlers } from '../../src/node/lifecycle/rpc-handlers.ts';
import type { Change } from '../../src/store/index.ts';
import { type ManagerOptions, startBenchManager } from '../managers/manager.ts';

export type Command =
  | { readonly kind: 'admit'; readonly nodes: readonly Node[] }
  /** Creates a service with this many tasks, spread over all nodes. */
  | { readonly kind: 'run'; readonly tasks: number }
  | { readonly kind: 'report' };

/** The response to each completed command: this manager's statistics since the previous report. */
export interface Report {
  readonly isLeader: boolean;
  readonly sessions: number;
  /** Event loop delay, in milliseconds. */
  readonly loopDelay: { readonly p99: number; readonly max: number };
}

/** Maximum number of changes per transaction, the same as in the leader's control loops. */
const MAX_CHANGES = 200;

const loopHistogram = monitorEventLoopDelay({ resolution: 1 });

/** Starts a manager and accepts agent sessions, as the daemon does. */
async function run(start: ManagerOptions): Promise<void> {
  const { manager, peers } = await startBenchManager(start);
  registerManagerHandlers(peers, { clock: systemClock(), random: systemRandom }, () => manager);
  loopHistogram.enable();
  process.on('message', (command: Command) => void execute(manager, command));
  report(manager);
}

async function execute(manager: Manager, command: Command): Promise<void> {
  if (command.kind === 'admit') await write(manager, command.nodes.map(toPutChange('node')));
  else if (command.kind === 'run') await write(manager, [buildService(command.tasks)].map(toPutChange('service')));
  report(manager);
}

function report(manager: Manager): void {
  const isLeader = manager.leadership().role === 'leader';
  const loopDelay = { p99: loopHistogram.percentile(99) / 1e6, max: loopHistogram.max / 1e6 };
  process.send?.({ isLeader, sessions: manager.dispatcher.sessionCount, loopDelay } satisfies Report);
  loopHistogram.reset();
}

const toPutChange =
  (table: 'node' | 'service') =>
  (object: Node | Service): Change =>
    // The cast is safe because callers pass objects that match the table.
    ({ kind: 'put', table, object, newVersion: true }) as Change;

async function write(manager: Manager, changes: readonly Change[]): Promise<void> {
  for (let from = 0; from < changes.length; from += MAX_CHANGES) {
    const batch = changes.slice(from, from + MAX_CHANGES);
    const { applied } = await manager.update(() => ({ preconditions: [], changes: batch }));
    if (!applied) throw new Error('failed to write new objects: the transaction was rejected');
  }
}

function buildService(tasks: number): Service {
  const id = newId(systemRandom);
  return {
    ID: id as ServiceId,
    Version: { Index: 0 },
    CreatedAt: '',
    UpdatedAt: '',
    Spec: {
      Name: id,
      TaskTemplate: { ContainerSpec: { Image: 'busybox:latest' } },
      Mode: { Replicated: { Replicas: tasks } },
    },
    Internal: { Revision: 0, SpecVersion: 0 },
  };
}

// Exit if the parent process dies.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as ManagerOptions)); // Sent by `launchManagers`.
