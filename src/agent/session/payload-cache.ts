import type { Payload, PayloadFile } from '../../model/index.ts';
import type { Assignments } from '../../rpc/index.ts';
import { agentError } from '../errors.ts';

/** The secrets and configs of this node's tasks. In memory alone: each process has to be told them. */
export class HeldPayloads {
  readonly #payloads = new Map<string, Payload>();
  /** Those that the complete set under way has not named yet. */
  #unnamed = new Set<string>();
  #isWhole = false;

  /** A manager has told this process all there is. */
  get isWhole(): boolean {
    return this.#isWhole;
  }

  /** Of assignments that are obeyed. `isLast`: nothing more belongs to them. */
  take({ kind, part, payloads = [], removedPayloads = [] }: Assignments, isLast: boolean): void {
    if (kind === 'complete' && (part?.number ?? 1) === 1) this.#unnamed = new Set(this.#payloads.keys());
    for (const payload of payloads) {
      this.#payloads.set(payload.ID, payload);
      this.#unnamed.delete(payload.ID);
    }
    for (const id of removedPayloads) this.#payloads.delete(id);
    if (kind !== 'complete' || !isLast) return;
    for (const id of this.#unnamed) this.#payloads.delete(id);
    this.#isWhole = true;
  }

  /** Throws a retryable `RucheError` while no manager has told this process all there is, and a `RucheError` for one that is no more. */
  of({ kind, id, name }: PayloadFile): Payload {
    const payload = this.#payloads.get(id);
    if (payload !== undefined) return payload;
    throw this.#isWhole ? agentError('payload-gone', { kind, name }) : agentError('payload-awaited', { kind, name });
  }
}
