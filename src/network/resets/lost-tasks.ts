import type { Log } from '../../base/index.ts';
import { equalCanonical, type NodeId } from '../../model/index.ts';
import { FAILURES_UNTIL_UNREACHABLE } from '../peers/monitor.ts';
import type { DesiredNetwork } from '../plan/desired-state.ts';
import { memoize } from '../plan/memoize.ts';
import { stripPrefixLength } from '../plan/names.ts';
import type { ClosedConnection, ConnectionResetter, ResetTarget } from './resetter.ts';

/** Fewer failed probes are enough if the managers have also taken all of the node's tasks out of the load balancers. */
const FAILURES_IF_WITHDRAWN = 2;
/** The later passes repeat failed commands, and find the clients that have tried the same task again. */
const RESET_PASSES = 3;
/** Bounds the memory for each lost node. */
const MAX_REMEMBERED_CONNECTIONS = 10_000;

export interface LostTaskOptions {
  readonly resetter: Pick<ConnectionResetter, 'resetBalanced' | 'resetDirect' | 'resetRemoteEnds'>;
  readonly log: Pick<Log, 'warn'>;
}

/** A node whose last probe has failed. */
interface Suspect {
  /** The addresses of its tasks that are still in load balancers. */
  backends: readonly string[];
  /** The number of passes since `backends` changed. */
  passes: number;
  runningPass: Promise<void> | undefined;
  closed: readonly ClosedConnection[];
}

/**
 * Decides when to reset the connections to the tasks of another node. Every reset requires that this node's latest probe
 * of that node has failed, so nothing that happens to managers or daemons can break a connection that works.
 */
export class LostTaskResets {
  readonly #options: LostTaskOptions;
  readonly #suspects = new Map<NodeId, Suspect>();
  #networks: readonly DesiredNetwork[] = [];

  constructor(options: LostTaskOptions) {
    this.#options = options;
  }

  /**
   * Sets the networks that the kernel now has. A task that has vanished from them while its node does not respond can
   * never close its connections, so they are reset immediately. Await this before their conntrack entries are deleted.
   */
  async setNetworks(networks: readonly DesiredNetwork[]): Promise<void> {
    const previous = this.#networks;
    this.#networks = networks;
    const resets = [...this.#suspects].map(async ([nodeId, suspect]) => {
      if (suspect.passes === 0) await this.#reset(nodeId, removedTargets(previous, networks, nodeId));
      if (targetsOn(networks, nodeId).length === 0) this.#suspects.delete(nodeId);
    });
    await Promise.all(resets);
  }

  /** Reports that a node has missed `failures` probes in a row. Never rejects. */
  async onFailure(nodeId: NodeId, failures: number): Promise<void> {
    const targets = targetsOn(this.#networks, nodeId);
    if (targets.length === 0) return;
    const suspect = this.#suspects.get(nodeId) ?? { backends: [], passes: 0, runningPass: undefined, closed: [] };
    this.#suspects.set(nodeId, suspect);
    const backends = targets.flatMap(({ network, addresses }) =>
      addresses.filter((address) => backendAddresses(network).has(address)),
    );
    // A service keeps its last backends. The attempts to connect to them must move when they are finally withdrawn.
    if (!equalCanonical(backends, suspect.backends)) suspect.passes = 0;
    suspect.backends = backends;
    const isLost = failures >= (backends.length === 0 ? FAILURES_IF_WITHDRAWN : FAILURES_UNTIL_UNREACHABLE);
    if (!isLost || suspect.passes >= RESET_PASSES || suspect.runningPass !== undefined) return;
    suspect.passes++;
    suspect.runningPass = this.#reset(nodeId, targets).then((closed) => {
      suspect.closed = [...suspect.closed, ...closed].slice(0, MAX_REMEMBERED_CONNECTIONS);
      suspect.runningPass = undefined;
    });
    await suspect.runningPass;
  }

  /**
   * Reports that a node has responded. It may not have noticed the outage, for example if it was paused, and its tasks
   * would then wait forever on the connections that were reset here. Never rejects.
   */
  async onResponse(nodeId: NodeId): Promise<void> {
    const suspect = this.#suspects.get(nodeId);
    if (suspect === undefined) return;
    this.#suspects.delete(nodeId);
    await suspect.runningPass;
    await this.#options.resetter.resetRemoteEnds(suspect.closed);
  }

  async #reset(nodeId: NodeId, targets: readonly ResetTarget[]): Promise<readonly ClosedConnection[]> {
    const { log, resetter } = this.#options;
    const resets = targets.flatMap((target) => [resetter.resetBalanced(target), resetter.resetDirect(target)]);
    const closed = (await Promise.all(resets)).flat();
    if (closed.length > 0)
      log.warn({ nodeId, connections: closed.length }, 'reset the connections to the tasks of an unreachable node');
    return closed;
  }
}

/** Returns a node's tasks on the networks for which this node has a sandbox. */
function targetsOn(networks: readonly DesiredNetwork[], nodeId: NodeId): readonly ResetTarget[] {
  return networks.flatMap((network) => {
    const tasks = remoteTasksByNode(network).get(nodeId);
    if (tasks === undefined || network.nodeAddresses.length === 0) return [];
    return { network, addresses: tasks.flatMap(({ addresses }) => addresses.map(stripPrefixLength)) };
  });
}

/** Returns a node's former tasks whose addresses no task has any longer. */
function removedTargets(
  before: readonly DesiredNetwork[],
  after: readonly DesiredNetwork[],
  nodeId: NodeId,
): readonly ResetTarget[] {
  return targetsOn(before, nodeId).flatMap((target) => {
    const network = after.find(({ id }) => id === target.network.id);
    if (network === undefined) return [];
    const addresses = target.addresses.filter((address) => !usedAddresses(network).has(address));
    return addresses.length === 0 ? [] : { network, addresses };
  });
}

const remoteTasksByNode = memoize(({ remote }: DesiredNetwork) => {
  const tasks = remote.filter(({ gateway }) => gateway !== undefined);
  return Map.groupBy(tasks, ({ nodeId }) => nodeId);
});

const backendAddresses = memoize(
  ({ services }: DesiredNetwork) => new Set(services.flatMap(({ backends }) => backends.flat().map(stripPrefixLength))),
);

const usedAddresses = memoize(
  ({ tasks, remote }: DesiredNetwork) =>
    new Set([...tasks, ...remote].flatMap(({ addresses }) => addresses.map(stripPrefixLength))),
);
