import type { Cancel, Clock } from '../base/index.ts';
import { endpointRecordKey, type NetworkId, type NodeId, type TaskInNetwork } from '../model/index.ts';
import { findAssignment, ipv4Of, type Records } from './plan.ts';

const PROBE_INTERVAL_MS = 500;
/** By default, the managers mark a node as down after about the same time. */
const ROUNDS_UNTIL_SILENT = 5;
/** The routes of further nodes rely on HAProxy's own checks, for which their first request waits. */
const MAX_NODES = 32;

export interface LastNodesOptions {
  readonly clock: Clock;
  /** Returns whether the kernel with an overlay address responds. Must not reject. */
  readonly probe: (address: string) => Promise<boolean>;
  /** Called when a node has become silent, or responds again. */
  readonly onChange: (nodeId: NodeId, isReachable: boolean) => void;
}

interface ProbedNode {
  address: string;
  roundsWithoutResponse: number;
  isSilent: boolean;
}

/**
 * Probes the nodes that have the last tasks of a routed service, so that visitors get the error page instead of waiting for a
 * dead one. The node's peer monitor takes 8 seconds, and it never removes a service's last tasks. The managers cannot decide
 * this either, because the tasks of a node that has only lost its daemon keep working.
 */
export class LastNodes {
  readonly #options: LastNodesOptions;
  readonly #nodes = new Map<NodeId, ProbedNode>();
  #ownAddress: string | undefined;
  #cancelRound: Cancel | undefined;

  constructor(options: LastNodesOptions) {
    this.#options = options;
  }

  /**
   * Chooses the nodes to probe, and returns those that are silent.
   *
   * @param records The result of `withoutUnreachableBackends` for `unreachable`.
   */
  update(records: Records, self: NodeId, unreachable: ReadonlySet<NodeId>): ReadonlySet<NodeId> {
    const network = findAssignment(records, self)?.network;
    const last = network === undefined ? [] : findLastNodes(records, network, unreachable);
    const ids = last.filter((id) => id !== self).slice(0, MAX_NODES);
    this.#ownAddress = network && addressOf(records, network, self);
    for (const id of this.#nodes.keys()) if (!ids.includes(id)) this.#nodes.delete(id);
    for (const id of ids) {
      const address = network && addressOf(records, network, id);
      const known = this.#nodes.get(id);
      if (address === undefined) this.#nodes.delete(id);
      else if (known !== undefined) known.address = address;
      else this.#nodes.set(id, { address, roundsWithoutResponse: 0, isSilent: false });
    }
    if (this.#nodes.size === 0) this.stop();
    else this.#cancelRound ??= this.#scheduleRound();
    return new Set(ids.filter((id) => this.#nodes.get(id)?.isSilent));
  }

  /** Stops the probes until the next `update`. */
  stop(): void {
    this.#cancelRound?.();
    this.#cancelRound = undefined;
    this.#nodes.clear();
  }

  /** Time is counted in rounds, so that a stall of this process does not look like the silence of a peer. */
  #scheduleRound(): Cancel {
    return this.#options.clock.after(PROBE_INTERVAL_MS, () => {
      this.#cancelRound = this.#scheduleRound();
      for (const [id, node] of this.#nodes) {
        node.roundsWithoutResponse++;
        void this.#probe(id, node);
        if (node.roundsWithoutResponse >= ROUNDS_UNTIL_SILENT) void this.#confirmSilence(id, node);
      }
    });
  }

  async #probe(id: NodeId, node: ProbedNode): Promise<void> {
    if (!(await this.#options.probe(node.address))) return;
    node.roundsWithoutResponse = 0;
    this.#setSilent(id, node, false);
  }

  /** If this node's own address does not respond either, probes are blocked locally and prove nothing. */
  async #confirmSilence(id: NodeId, node: ProbedNode): Promise<void> {
    const canProbe = this.#ownAddress !== undefined && (await this.#options.probe(this.#ownAddress));
    this.#setSilent(id, node, canProbe && node.roundsWithoutResponse >= ROUNDS_UNTIL_SILENT);
  }

  #setSilent(id: NodeId, node: ProbedNode, isSilent: boolean): void {
    if (node.isSilent === isSilent || this.#nodes.get(id) !== node) return;
    node.isSilent = isSilent;
    this.#options.onChange(id, !isSilent);
  }
}

/** Returns the nodes of the routed services that have only one node, or only unreachable ones. */
function findLastNodes(records: Records, network: NetworkId, unreachable: ReadonlySet<NodeId>): NodeId[] {
  const tasks = [...records.values()].filter(
    (record): record is TaskInNetwork => record.Kind === 'task' && record.Network === network && record.IsServing,
  );
  const last = [...Map.groupBy(tasks, ({ ServiceID }) => ServiceID)].flatMap(([ID, ofService]) => {
    const service = records.get(endpointRecordKey({ Kind: 'service', Network: network, ID }));
    if (service?.Kind !== 'service' || service.Routes === undefined) return [];
    const nodes = new Set(ofService.map(({ NodeID }) => NodeID));
    return nodes.size === 1 || nodes.isSubsetOf(unreachable) ? [...nodes] : [];
  });
  return [...new Set(last)];
}

function addressOf(records: Records, Network: NetworkId, ID: NodeId): string | undefined {
  const record = records.get(endpointRecordKey({ Kind: 'node', Network, ID }));
  return record?.Kind === 'node' ? record.Addresses.flatMap((cidr) => ipv4Of(cidr) ?? [])[0] : undefined;
}
