import { type Clock, isRetryable, messageOf, RucheError, sleep } from '../../../base/index.ts';
import type { Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { View } from '../../../store/index.ts';
import type { Proposer } from '../../proposer.ts';

/** The delay before retrying a rejected write, for example because the disk is full or there is no leader. */
const RETRY_DELAY_MS = 1_000;

export interface NodeWriterOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  readonly log: ManagerLog;
  /** Returns the node as it should be stored, or `undefined` if it is up to date. */
  readonly desiredNode: (node: Node) => Node | undefined;
}

/** Writes node changes to the store, with at most one write in flight per node. It skips no-op writes. */
export class NodeWriter {
  readonly #options: NodeWriterOptions;
  /** Nodes with a write in progress. The value is true if the node must be checked again afterward. */
  readonly #writing = new Map<NodeId, boolean>();
  /** Resolves when the write in progress for a node has finished, including its retries. */
  readonly #writes = new Map<NodeId, Promise<void>>();
  readonly #attempts = new Set<Promise<boolean>>();
  #isStopped = false;

  constructor(options: NodeWriterOptions) {
    this.#options = options;
  }

  start(): void {
    this.#isStopped = false;
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Writes the node, unless the store is already up to date. */
  sync(nodeId: NodeId): void {
    if (this.#isStopped) return;
    const isWriting = this.#writing.has(nodeId);
    this.#writing.set(nodeId, true);
    if (!isWriting) this.#writes.set(nodeId, this.#write(nodeId));
  }

  /** Resolves when the store is up to date for the node, or the writer has stopped. */
  async synced(nodeId: NodeId): Promise<void> {
    await this.#writes.get(nodeId);
  }

  /** Resolves when the write attempts that are currently in flight have finished. */
  async flushed(): Promise<void> {
    await Promise.all(this.#attempts);
  }

  /** Stops the writer for shutdown and makes one concurrent attempt to write each node, without retries. */
  async writeOnce(nodeIds: readonly NodeId[]): Promise<void> {
    this.#isStopped = true;
    const { view, desiredNode } = this.#options;
    const writes = nodeIds.flatMap((nodeId) => {
      const node = view.get('node', nodeId);
      const next = node && desiredNode(node);
      return node === undefined || next === undefined ? [] : [this.#submit(node, next)];
    });
    const results = await Promise.allSettled(writes);
    const failed = results.find((result) => result.status === 'rejected');
    if (failed !== undefined)
      this.#options.log.warn({ error: messageOf(failed.reason) }, 'failed to write node status');
  }

  async #write(nodeId: NodeId): Promise<void> {
    while (this.#writing.get(nodeId) === true && !this.#isStopped) {
      this.#writing.set(nodeId, false);
      const attempt = this.#attempt(nodeId);
      this.#attempts.add(attempt);
      const isDone = await attempt;
      this.#attempts.delete(attempt);
      if (!isDone) this.#writing.set(nodeId, true);
    }
    // Delete the entry synchronously after the last check, so that no update is lost in between.
    this.#writing.delete(nodeId);
    this.#writes.delete(nodeId);
  }

  /** Returns false if the write must be retried because it conflicted with another write or failed temporarily. */
  async #attempt(nodeId: NodeId): Promise<boolean> {
    const { view, clock, log, desiredNode } = this.#options;
    const node = view.get('node', nodeId);
    const next = node && desiredNode(node);
    if (node === undefined || next === undefined) return true;
    try {
      return await this.#submit(node, next);
    } catch (error) {
      if (error instanceof RucheError && !isRetryable(error)) {
        // This update can never be committed, but the node's next one may be.
        log.error({ nodeId, error: messageOf(error) }, 'dropped a node update that cannot be committed');
        return true;
      }
      log.warn({ nodeId, error: messageOf(error) }, 'failed to write node status');
      await sleep(clock, RETRY_DELAY_MS);
      return false;
    }
  }

  async #submit(node: Node, next: Node): Promise<boolean> {
    const revision = { kind: 'revision', table: 'node', id: node.ID, revision: node.Internal.Revision } as const;
    const change = { kind: 'put', table: 'node', object: next } as const;
    const { applied } = await this.#options.proposer.submit({ preconditions: [revision], changes: [change] }, 'status');
    return applied;
  }
}
