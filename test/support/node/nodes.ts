import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noNetwork } from '../../../src/agent/index.ts';
import { apiError, type ResolvedInit, type ResolvedJoin } from '../../../src/api/index.ts';
import { assert, isRetryable } from '../../../src/base/index.ts';
import type { Log } from '../../../src/base/log.ts';
import { parseConfiguration } from '../../../src/daemon/configuration.ts';
import { createLog } from '../../../src/daemon/log.ts';
import { Metrics } from '../../../src/daemon/metrics/metrics.ts';
import { systemEnvironment, wallClock } from '../../../src/daemon/system.ts';
import type { NodeRole } from '../../../src/model/index.ts';
import { SwarmNode } from '../../../src/node/lifecycle/swarm-node.ts';
import type { NodeEngine } from '../../../src/node/runtime/node-engine.ts';
import { systemClock } from '../../../src/os/index.ts';
import type { Change, Precondition, Transaction, View } from '../../../src/store/index.ts';
import { SimulatedEngine } from '../engine/simulated/index.ts';
import { uniqueListenAddress } from './listen-address.ts';

const { signal } = new AbortController();
/** Long enough for elections on a busy host, in milliseconds. */
const CHANGE_TIMEOUT_MS = 30_000;

/** Test fixture that runs swarm nodes on simulated engines. The nodes connect over loopback. */
export class TestNodes {
  readonly directory: string;
  /** Engines by hostname. */
  readonly engines = new Map<string, SimulatedEngine>();
  readonly logs = new Map<string, Log>();
  readonly #opened: SwarmNode[] = [];

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async create(): Promise<TestNodes> {
    return new TestNodes(await mkdtemp(join(tmpdir(), 'ruche-nodes-')));
  }

  /** Opens a node whose state directory is named after `hostname`. Reusing a hostname resumes that node's state. */
  async open(hostname: string, wall = wallClock, metrics = new Metrics()): Promise<SwarmNode> {
    const notFound = () => Promise.reject(apiError('page-not-found'));
    const engine = new SimulatedEngine({ clock: systemClock() });
    this.engines.set(hostname, engine);
    const node: NodeEngine = {
      engine,
      archives: engine,
      imageLookup: engine,
      network: noNetwork,
      apiBackend: { handlersFor: () => undefined },
      info: { info: notFound },
      components: [],
      close: () => Promise.resolve(),
    };
    const stateDirectory = join(this.directory, hostname);
    await mkdir(stateDirectory, { recursive: true });
    const log = createLog(process.env.TEST_LOG ?? 'silent');
    this.logs.set(hostname, log);
    const swarm = await SwarmNode.open({
      configuration: { ...parseConfiguration(JSON.stringify({ hostname }), 'test'), stateDirectory },
      ...systemEnvironment(),
      wall,
      log,
      version: '0.0.0',
      node,
      metrics,
      fatal: (error) => {
        throw error;
      },
    });
    this.#opened.push(swarm);
    return swarm;
  }

  async dispose(): Promise<void> {
    await Promise.all(this.#opened.map((node) => node.stop()));
    await rm(this.directory, { recursive: true, force: true });
  }
}

/** Returns the request that `docker swarm init` would send for this listen address. */
export function initAt(listenAddress: ReturnType<typeof uniqueListenAddress>): ResolvedInit {
  return { request: { ListenAddr: listenAddress.address }, listen: listenAddress, advertise: listenAddress };
}

/**
 * Joins `node` to the swarm of the manager that listens at `address`. By default the node gets a unique listen address.
 */
export async function joinAs(
  role: NodeRole,
  node: SwarmNode,
  manager: SwarmNode,
  address: string,
  listenAddress = uniqueListenAddress(),
): Promise<void> {
  const { WorkerJoinToken, ManagerJoinToken } = manager.manager()?.view().cluster()?.Internal ?? {};
  const JoinToken = (role === 'manager' ? ManagerJoinToken : WorkerJoinToken) ?? '';
  const join: ResolvedJoin = {
    request: { RemoteAddrs: [address], JoinToken, Availability: 'active' },
    listen: listenAddress,
    advertise: listenAddress,
  };
  await node.join(join, signal);
}

/**
 * Commits an idempotent change, retrying because a leader on a busy host can lose the first attempt. The change is
 * rebuilt if the cluster wrote one of its objects in the meantime, so that it does not revert that write (for example a
 * node's new certificate).
 */
export async function commitChange(node: SwarmNode, build: (view: View) => readonly Change[]): Promise<void> {
  const manager = node.manager();
  assert(manager !== undefined, 'the node must be a manager');
  for (const deadline = Date.now() + CHANGE_TIMEOUT_MS; ;) {
    try {
      const { applied } = await manager.update((view) => withRevisionPreconditions(view, build(view)));
      if (applied) return;
      assert(Date.now() <= deadline, 'the change kept failing its preconditions');
    } catch (error) {
      if (!isRetryable(error) || Date.now() > deadline) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

function withRevisionPreconditions(view: View, changes: readonly Change[]): Transaction {
  const preconditions = changes.flatMap((change): Precondition[] => {
    if (change.kind !== 'put') return [];
    const current = view.get(change.table, change.object.ID);
    return current
      ? [{ kind: 'revision', table: change.table, id: current.ID, revision: current.Internal.Revision }]
      : [];
  });
  return { preconditions, changes };
}
