import { RucheError } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import type { ContainerInspect } from '../interface/container.ts';
import type { Engine } from '../interface/engine.ts';
import { inspectFromListEntry, type ListedContainer } from './listed-container.ts';

/** The number of concurrent inspect requests. The engine normally responds to each in less than a millisecond. */
const PARALLELISM = 8;

/**
 * The fraction of the timeout for a container whose previous inspect timed out. An unreachable file server can hang
 * dozens of containers.
 */
const UNRESPONSIVE_TIMEOUT_FACTOR = 0.05;

/**
 * Inspects the containers of a list. If a container is damaged or hangs, its list entry is used instead, so that it
 * does not block the others.
 */
export class ListInspector {
  readonly #inspect: Engine['inspectContainer'];
  readonly #timeoutMs: number;
  #unresponsive: ReadonlySet<ContainerId> = new Set();

  constructor(inspect: Engine['inspectContainer'], timeoutMs: number) {
    this.#inspect = inspect;
    this.#timeoutMs = timeoutMs;
  }

  /** Returns the details of the listed containers, omitting those that have been removed since. */
  async inspectAll(listed: readonly ListedContainer[], signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const queue = listed.values();
    const containers: ContainerInspect[] = [];
    const unresponsive = new Set(listed.map(({ Id }) => Id)).intersection(this.#unresponsive);
    this.#unresponsive = unresponsive;
    const runWorker = async () => {
      for (const entry of queue) {
        const container = await this.#inspectOne(entry, unresponsive, signal);
        if (container !== undefined) containers.push(container);
      }
    };
    await Promise.all(Array.from({ length: PARALLELISM }, runWorker));
    return containers;
  }

  async #inspectOne(entry: ListedContainer, unresponsive: Set<ContainerId>, signal: AbortSignal) {
    const timeout = new AbortController();
    const timer = setTimeout(
      () => timeout.abort(),
      this.#timeoutMs * (unresponsive.has(entry.Id) ? UNRESPONSIVE_TIMEOUT_FACTOR : 1),
    );
    try {
      const container = await this.#inspect(entry.Id, AbortSignal.any([signal, timeout.signal]));
      unresponsive.delete(entry.Id);
      return container;
    } catch (error) {
      if (timeout.signal.aborted) unresponsive.add(entry.Id);
      else if (!(error instanceof RucheError && error.code === 'engine-returned-failed')) throw error;
      return inspectFromListEntry(entry);
    } finally {
      clearTimeout(timer);
    }
  }
}
