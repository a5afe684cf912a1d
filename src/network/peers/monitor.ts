import type { Cancel, Clock } from '../../base/index.ts';
import type { NodeId } from '../../model/index.ts';
import type { ProbePath } from '../plan/peer-probes.ts';

const ROUND_INTERVAL_MS = 2_000;
/**
 * Bounds a node's cost regardless of the cluster size. With more peers, detection takes longer, but each peer then
 * receives a smaller share of the connections.
 */
export const MAX_PROBES_PER_ROUND = 100;
/** The number of consecutive results that change a peer's state. */
export const FAILURES_UNTIL_UNREACHABLE = 3;
const RESPONSES_UNTIL_REACHABLE = 2;

export interface PeerMonitorOptions {
  readonly clock: Clock;
  /** Returns whether the address responded within a timeout. Must not reject. */
  readonly probe: (address: string) => Promise<boolean>;
  /** Called when a node has entered or left `unreachable`. */
  readonly onChange: (nodeId: NodeId, isReachable: boolean) => void;
  /** Called after each conclusive probe, with the number of consecutive failures. It is 0 if the node has responded. */
  readonly onResult: (nodeId: NodeId, failures: number) => void;
}

interface Peer {
  paths: readonly ProbePath[];
  /** Advances after each failure, so that a fault of one network does not count against the node. */
  pathIndex: number;
  /** The number of consecutive results that contradict the peer's current state. */
  streak: number;
  /** The number of consecutive probes without a response. */
  failures: number;
}

/**
 * Detects unreachable nodes without the managers, by probing them through the data path. The peer's kernel responds, so
 * a peer whose daemon is stopped or starved of CPU stays reachable.
 */
export class PeerMonitor {
  readonly #options: PeerMonitorOptions;
  /** Ordered by the time of the last probe. */
  readonly #peers = new Map<NodeId, Peer>();
  readonly #unreachable = new Set<NodeId>();
  #cancelRound: Cancel | undefined;

  constructor(options: PeerMonitorOptions) {
    this.#options = options;
  }

  /** A live view of the nodes that do not respond. */
  get unreachable(): ReadonlySet<NodeId> {
    return this.#unreachable;
  }

  /** Whether there are peers and none of them responds. */
  get reachesNone(): boolean {
    return this.#peers.size > 0 && this.#unreachable.size === this.#peers.size;
  }

  /** Sets the nodes to probe. An empty map stops the monitor. */
  setPeers(peers: ReadonlyMap<NodeId, readonly ProbePath[]>): void {
    for (const id of this.#peers.keys()) {
      if (peers.has(id)) continue;
      this.#peers.delete(id);
      this.#unreachable.delete(id);
    }
    for (const [id, paths] of peers) {
      const peer = this.#peers.get(id);
      if (peer === undefined) this.#peers.set(id, { paths, pathIndex: 0, streak: 0, failures: 0 });
      else peer.paths = paths;
    }
    if (peers.size > 0) this.#cancelRound ??= this.#scheduleRound();
    else {
      this.#cancelRound?.();
      this.#cancelRound = undefined;
    }
  }

  #scheduleRound(): Cancel {
    return this.#options.clock.after(ROUND_INTERVAL_MS, () => {
      this.#cancelRound = this.#scheduleRound();
      // Peers whose state is in doubt go first, and the others take turns.
      const due = [...this.#peers].sort(([, a], [, b]) => b.streak - a.streak).slice(0, MAX_PROBES_PER_ROUND);
      for (const [id, peer] of due) {
        this.#peers.delete(id);
        this.#peers.set(id, peer);
        void this.#check(id, peer);
      }
    });
  }

  async #check(id: NodeId, peer: Peer): Promise<void> {
    const { onChange, onResult, probe } = this.#options;
    const path = peer.paths[peer.pathIndex % peer.paths.length];
    if (path === undefined) return;
    // A second failure can reset connections, so it counts only if the peer responds on none of its networks.
    const paths = peer.failures === 1 ? peer.paths : [path];
    const responses = await Promise.all(paths.map((each) => probe(each.peer)));
    const isReachable = responses.includes(true);
    if (!isReachable) peer.pathIndex++;
    else if (paths.length > 1) peer.pathIndex = responses.indexOf(true);
    // If this node's own address does not respond either, probes are blocked locally and prove nothing.
    if (!isReachable && !(await probe(path.self))) {
      peer.streak = 0;
      peer.failures = 0;
      if (this.#unreachable.delete(id)) onChange(id, true);
      return;
    }
    if (this.#peers.get(id) !== peer) return;
    peer.failures = isReachable ? 0 : peer.failures + 1;
    onResult(id, peer.failures);
    peer.streak = isReachable === this.#unreachable.has(id) ? peer.streak + 1 : 0;
    if (peer.streak < (isReachable ? RESPONSES_UNTIL_REACHABLE : FAILURES_UNTIL_UNREACHABLE)) return;
    peer.streak = 0;
    if (isReachable) this.#unreachable.delete(id);
    else this.#unreachable.add(id);
    onChange(id, isReachable);
  }
}
