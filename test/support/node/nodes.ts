import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { noNetwork } from '../../../src/agent/index.ts';
import { apiError, type ResolvedInit, type ResolvedJoin } from '../../../src/api/index.ts';
import { assert, isRetryable } from '../../../src/base/index.ts';
import { parseConfiguration } from '../../../src/daemon/configuration.ts';
import { createLog } from '../../../src/daemon/log.ts';
import { Measures } from '../../../src/daemon/metrics/measures.ts';
import { systemClock, systemEnvironment, wallClock } from '../../../src/daemon/system.ts';
import type { NodeRole } from '../../../src/model/index.ts';
import type { Log } from '../../../src/node/context.ts';
import { SwarmNode } from '../../../src/node/lifecycle/swarm-node.ts';
import type { NodeEngine } from '../../../src/node/runtime/node-engine.ts';
import type { Change, Precondition, Transaction, View } from '../../../src/store/index.ts';
import { SimulatedEngine } from '../engine/simulated/index.ts';
import { ownPlace } from './listen-address.ts';

const { signal } = new AbortController();
/** Elections, and a machine that is busy, ms. */
const CHANGE_TIMEOUT_MS = 30_000;

/** For tests: daemons' places in swarms, on simulated engines, that meet over loopback. */
export class TestNodes {
  readonly directory: string;
  /** By hostname. */
  readonly engines = new Map<string, SimulatedEngine>();
  readonly logs = new Map<string, Log>();
  readonly #opened: SwarmNode[] = [];

  private constructor(directory: string) {
    this.directory = directory;
  }

  static async make(): Promise<TestNodes> {
    return new TestNodes(await mkdtemp(join(tmpdir(), 'ruche-nodes-')));
  }

  /** With a state directory of this name: the one that was there before goes on. */
  async open(hostname: string, wall = wallClock, measures = new Measures()): Promise<SwarmNode> {
    const nothing = () => Promise.reject(apiError('page-not-found'));
    const engine = new SimulatedEngine({ clock: systemClock() });
    this.engines.set(hostname, engine);
    const node: NodeEngine = {
      engine,
      archives: engine,
      network: noNetwork,
      apiBackend: { handlersFor: () => undefined },
      info: { info: nothing },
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
      measures,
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

/** What `docker swarm init` asks for, at this place. */
export function initAt(place: ReturnType<typeof ownPlace>): ResolvedInit {
  return { request: { ListenAddr: place.address }, listen: place, advertise: place };
}

/** Joins the swarm of a manager that listens at `address`. A manager listens at a place of its own. */
export async function joinAs(
  role: NodeRole,
  node: SwarmNode,
  manager: SwarmNode,
  address: string,
  place = ownPlace(),
): Promise<void> {
  const { WorkerJoinToken, ManagerJoinToken } = manager.manager()?.view().cluster()?.Internal ?? {};
  const JoinToken = (role === 'manager' ? ManagerJoinToken : WorkerJoinToken) ?? '';
  const join: ResolvedJoin = {
    request: { RemoteAddrs: [address], JoinToken, Availability: 'active' },
    listen: place,
    advertise: place,
  };
  await node.join(join, signal);
}

/**
 * Makes a change that may be made twice: a leader that a busy machine holds up can lose the first try. It is built again where the cluster
 * wrote one of its objects meanwhile, as a node's new certificate, which it would take back.
 */
export async function change(by: SwarmNode, build: (view: View) => readonly Change[]): Promise<void> {
  const manager = by.manager();
  assert(manager !== undefined, 'only a manager makes changes');
  for (const end = Date.now() + CHANGE_TIMEOUT_MS; ; ) {
    try {
      const { applied } = await manager.update((view) => guarded(view, build(view)));
      if (applied) return;
      assert(Date.now() <= end, 'the change is refused again and again');
    } catch (error) {
      if (!isRetryable(error) || Date.now() > end) throw error;
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  }
}

function guarded(view: View, changes: readonly Change[]): Transaction {
  const preconditions = changes.flatMap((one): Precondition[] => {
    if (one.kind !== 'put') return [];
    const seen = view.get(one.table, one.object.ID);
    return seen ? [{ kind: 'revision', table: one.table, id: seen.ID, revision: seen.Internal.Revision }] : [];
  });
  return { preconditions, changes };
}
