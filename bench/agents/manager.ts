import { monitorEventLoopDelay } from 'node:perf_hooks';
import { systemClock, systemRandom } from '../../src/daemon/system.ts';
import type { Manager } from '../../src/manager/index.ts';
import { type Node, newId, type Service, type ServiceId } from '../../src/model/index.ts';
import { serveNodes } from '../../src/node/lifecycle/rpc-handlers.ts';
import type { Change } from '../../src/store/index.ts';
import { beginManager, type ManagerStart } from '../managers/manager.ts';

export type Order =
  | { readonly kind: 'admit'; readonly nodes: readonly Node[] }
  /** To run as many tasks, spread over all nodes. */
  | { readonly kind: 'run'; readonly tasks: number }
  | { readonly kind: 'report' };

/** Each order is answered with how this manager has done since the last time, once it is carried out. */
export interface Report {
  readonly isLeader: boolean;
  readonly sessions: number;
  /** By how much the event loop was late, ms. */
  readonly loopDelay: { readonly p99: number; readonly max: number };
}

/** Changes of one transaction, as the leader's loops write them. */
const MAX_CHANGES = 200;

const loop = monitorEventLoopDelay({ resolution: 1 });

/** Takes agents as a daemon does. */
async function run(start: ManagerStart): Promise<void> {
  const { manager, peers } = await beginManager(start);
  serveNodes(peers, { clock: systemClock(), random: systemRandom }, () => manager);
  loop.enable();
  process.on('message', (order: Order) => void carryOut(manager, order));
  report(manager);
}

async function carryOut(manager: Manager, order: Order): Promise<void> {
  if (order.kind === 'admit') await write(manager, order.nodes.map(added('node')));
  else if (order.kind === 'run') await write(manager, [service(order.tasks)].map(added('service')));
  report(manager);
}

function report(manager: Manager): void {
  const isLeader = manager.leadership().role === 'leader';
  const loopDelay = { p99: loop.percentile(99) / 1e6, max: loop.max / 1e6 };
  process.send?.({ isLeader, sessions: manager.dispatcher.sessionCount, loopDelay } satisfies Report);
  loop.reset();
}

const added =
  (table: 'node' | 'service') =>
  (object: Node | Service): Change =>
    // Each table gets what is made for it here.
    ({ kind: 'put', table, object, newVersion: true }) as Change;

async function write(manager: Manager, changes: readonly Change[]): Promise<void> {
  for (let from = 0; from < changes.length; from += MAX_CHANGES) {
    const some = changes.slice(from, from + MAX_CHANGES);
    const { applied } = await manager.update(() => ({ preconditions: [], changes: some }));
    if (!applied) throw new Error('nothing stands in the way of new objects');
  }
}

function service(tasks: number): Service {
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

// Whoever started it may end without a word.
process.on('disconnect', () => process.exit());
process.once('message', (start) => void run(start as ManagerStart)); // of `launchManagers`
