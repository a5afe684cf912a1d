/**
 * Arranges nodes in a tree with one level for each spread preference. For `spread=node.labels.zone` followed by
 * `spread=node.labels.rack`, the tree may be:
 *
 *     root -+- zone a -+- rack 1: node1, node2
 *           |          +- rack 2: node3
 *           +- zone b --- rack 1: node4
 *
 * Nodes without a label share the value ''. Each leaf is a `BucketQueue`, which yields its least loaded node first.
 * The tree holds nothing about any one service. `ServiceChooser` adds a service's task counts, and it descends into the
 * branch with the fewest tasks at each level.
 */

import type { Node } from '../../../model/index.ts';
import { BucketQueue } from './bucket-queue.ts';
import type { Candidate } from './candidate.ts';
import type { ChangedNodes } from './changed-nodes.ts';
import type { Requirements } from './requirements.ts';

/** A subtree: either a leaf with its nodes, or a map from each value of the next label to a smaller subtree. */
export type Subset = BucketQueue | ReadonlyMap<string, Subset>;

/**
 * The eligible nodes of a request, split by the labels of its spread preferences. All services with the same
 * requirements share it. It is valid until a node is added, changed or removed.
 */
export class Partition {
  readonly root: Subset;
  readonly #changedNodes: ChangedNodes;
  readonly #candidates: readonly Candidate[];
  readonly #leafByIndex: (BucketQueue | undefined)[] = [];
  /** Each node is in exactly one leaf, so all leaves share one table. */
  readonly #positions = { entries: new Int32Array(0) };
  /** The position in `ChangedNodes` up to which the order of the leaves is current. */
  #seen: number;

  constructor(candidates: readonly Candidate[], spread: Requirements['spread'], changedNodes: ChangedNodes) {
    this.#candidates = candidates;
    this.#changedNodes = changedNodes;
    this.#seen = changedNodes.sequence;
    this.root = this.#split(candidates, spread);
  }

  /** Returns the leaf that contains a node, or `undefined` if the node is not eligible. */
  leafOf(candidate: Candidate): BucketQueue | undefined {
    return candidate.isRemoved ? undefined : this.#leafByIndex[candidate.index];
  }

  /** Orders the nodes of each leaf by their current task count. */
  refresh(): void {
    if (!this.#changedNodes.applyTo(this, this.#seen)) for (const candidate of this.#candidates) this.update(candidate);
    this.#seen = this.#changedNodes.sequence;
  }

  /** Moves a node within its leaf after its task count has changed. */
  update(candidate: Candidate): void {
    this.leafOf(candidate)?.update(candidate);
  }

  #split(candidates: readonly Candidate[], [preference, ...rest]: Requirements['spread']): Subset {
    if (preference === undefined) return this.#createLeaf(candidates);
    const byValue = Map.groupBy(candidates, ({ node }) => spreadValue(node, preference));
    return new Map(Array.from(byValue, ([value, nodes]) => [value, this.#split(nodes, rest)]));
  }

  #createLeaf(candidates: readonly Candidate[]): BucketQueue {
    const leaf = new BucketQueue(this.#positions);
    for (const candidate of candidates) {
      leaf.add(candidate);
      while (this.#leafByIndex.length <= candidate.index) this.#leafByIndex.push(undefined);
      this.#leafByIndex[candidate.index] = leaf;
    }
    return leaf;
  }
}

/** Returns the value of a spread preference's label on a node. */
export function spreadValue(node: Node, { owner, label }: Requirements['spread'][number]): string {
  const labels = owner === 'node' ? node.Spec.Labels : node.Description?.Engine?.Labels;
  return labels?.[label] ?? '';
}
