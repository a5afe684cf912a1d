import { messageOf } from '../base/index.ts';
import type { NodeNetworksOptions } from './node-networks-options.ts';

/** Tells the log what keeps a node's networks from being as planned: once, though it is tried again and again. */
export class Troubles {
  readonly #log: NodeNetworksOptions['log'];
  #leftOut: ReadonlySet<string> = new Set();
  #lastError: string | undefined;

  constructor(log: NodeNetworksOptions['log']) {
    this.#log = log;
  }

  /** All was made but for the namespaces that are `leftOut`; the same set for as long as they were not tried again. */
  noteMade(leftOut: ReadonlySet<string>, why: Error): void {
    if (leftOut.size > 0 && leftOut !== this.#leftOut)
      this.#log.warn({ namespaces: [...leftOut], error: why.message }, 'tasks are left out of their networks');
    this.#leftOut = leftOut;
    this.#lastError = undefined;
  }

  noteFailed(cause: unknown): void {
    const error = messageOf(cause);
    if (error !== this.#lastError) this.#log.warn({ error }, 'networks not as planned');
    this.#lastError = error;
  }
}
