import { type Clock, isRetryable, messageOf, RucheError, sleep } from '../../../base/index.ts';
import type { Node, NodeId } from '../../../model/index.ts';
import type { ManagerLog } from '../../../replication/index.ts';
import type { View } from '../../../store/index.ts';
import type { Proposer } from '../../proposer.ts';

/** Rest, ms, after a write that was refused (disk full, no leader). */
const REFUSED_REST_MS = 1_000;

export interface NodeWriterOptions {
  readonly view: View;
  readonly proposer: Pick<Proposer, 'submit'>;
  readonly clock: Clock;
  readonly log: ManagerLog;
  /** The node as it should stand in the store; `undefined` when it does. */
  readonly wanted: (node: Node) => Node | undefined;
}

/** Brings node objects to what the dispatcher knows of them: one write at a time a node, and none where nothing changes. */
export class NodeWriter {
  readonly #options: NodeWriterOptions;
  /** Nodes that are being written; true when one is to be looked at again. */
  readonly #writing = new Map<NodeId, boolean>();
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

  /** Something about the node is different: writes it, unless the store has it so. */
  sync(nodeId: NodeId): void {
    if (this.#writing.has(nodeId)) {
      this.#writing.set(nodeId, true);
      return;
    }
    this.#writing.set(nodeId, true);
    this.#write(nodeId);
  }

  /** Resolves when all that was to be written by this call was tried. */
  async tried(): Promise<void> {
    await Promise.all(this.#attempts);
  }

  /** Tries each of them once, all in one go; what can't be written stays as it is. For a leader that ends. */
  async writeOnce(nodeIds: readonly NodeId[]): Promise<void> {
    this.#isStopped = true;
    const { view, wanted } = this.#options;
    const writes = nodeIds.flatMap((nodeId) => {
      const node = view.get('node', nodeId);
      const next = node && wanted(node);
      return node === undefined || next === undefined ? [] : [this.#submit(node, next)];
    });
    const results = await Promise.allSettled(writes);
    const failed = results.find((result) => result.status === 'rejected');
    if (failed !== undefined) this.#options.log.warn({ error: messageOf(failed.reason) }, 'node not written');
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
    // In the same step as the last look, so that no news falls between.
    this.#writing.delete(nodeId);
  }

  /** False when somebody else wrote the node meanwhile, or nobody could. */
  async #attempt(nodeId: NodeId): Promise<boolean> {
    const { view, clock, log, wanted } = this.#options;
    const node = view.get('node', nodeId);
    const next = node && wanted(node);
    if (node === undefined || next === undefined) return true;
    try {
      return await this.#submit(node, next);
    } catch (error) {
      if (error instanceof RucheError && !isRetryable(error)) {
        // It will never fit; what the node tells next may.
        log.error({ nodeId, error: messageOf(error) }, 'news of a node dropped');
        return true;
      }
      log.warn({ nodeId, error: messageOf(error) }, 'node not written');
      await sleep(clock, REFUSED_REST_MS);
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
