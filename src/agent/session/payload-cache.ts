import type { Payload, PayloadFile } from '../../model/index.ts';
import type { Assignments } from '../../rpc/index.ts';
import { agentError } from '../errors.ts';

/** The secrets and configs of this node's tasks. They are never stored, so a manager resends them after a restart. */
export class PayloadCache {
  readonly #payloads = new Map<string, Payload>();
  /** The cached payloads that the complete set in progress has not included yet. */
  #unconfirmed = new Set<string>();
  #isComplete = false;

  /** Whether this process has received a complete set from a manager. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Updates the cache from applied assignments. `isLast` is true for their final chunk. */
  apply({ kind, chunk, payloads = [], removedPayloads = [] }: Assignments, isLast: boolean): void {
    if (kind === 'complete' && (chunk?.number ?? 1) === 1) this.#unconfirmed = new Set(this.#payloads.keys());
    for (const payload of payloads) {
      this.#payloads.set(payload.ID, payload);
      this.#unconfirmed.delete(payload.ID);
    }
    for (const id of removedPayloads) this.#payloads.delete(id);
    if (kind !== 'complete' || !isLast) return;
    for (const id of this.#unconfirmed) this.#payloads.delete(id);
    this.#isComplete = true;
  }

  /**
   * Returns the payload for a file.
   *
   * @throws {RucheError} The retryable `payload-pending` before the first complete set arrives, and `payload-not-found`
   *   after it.
   */
  get({ kind, id, name }: PayloadFile): Payload {
    const payload = this.#payloads.get(id);
    if (payload !== undefined) return payload;
    throw this.#isComplete
      ? agentError('payload-not-found', { kind, name })
      : agentError('payload-pending', { kind, name });
  }
}
