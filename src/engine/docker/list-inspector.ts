import { RucheError } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import type { ContainerInspect } from '../port/container.ts';
import type { Engine } from '../port/engine.ts';
import { inspectedByList, type ListedContainer } from './listed-container.ts';

/** Containers inspected at once: the engine answers each in under a millisecond. */
const PARALLELISM = 8;

/** Of its time, for one that was not shown in the list before: with a dead file server there are dozens. */
const SHARE_OF_MUTE = 0.05;

/** Inspects what an engine has listed. One that is damaged, or that hangs, hides no other: of that the list's own word is taken. */
export class ListInspector {
  readonly #inspect: Engine['inspectContainer'];
  readonly #showMs: number;
  #mute: ReadonlySet<ContainerId> = new Set();

  constructor(inspect: Engine['inspectContainer'], showMs: number) {
    this.#inspect = inspect;
    this.#showMs = showMs;
  }

  /** Without those that were removed since. */
  async inspected(listed: readonly ListedContainer[], signal: AbortSignal): Promise<readonly ContainerInspect[]> {
    const waiting = listed.values();
    const found: ContainerInspect[] = [];
    const mute = new Set(listed.map(({ Id }) => Id)).intersection(this.#mute);
    this.#mute = mute;
    const inspectAll = async () => {
      for (const one of waiting) {
        const container = await this.#shown(one, mute, signal);
        if (container !== undefined) found.push(container);
      }
    };
    await Promise.all(Array.from({ length: PARALLELISM }, inspectAll));
    return found;
  }

  async #shown(one: ListedContainer, mute: Set<ContainerId>, signal: AbortSignal) {
    const late = new AbortController();
    const timer = setTimeout(() => late.abort(), this.#showMs * (mute.has(one.Id) ? SHARE_OF_MUTE : 1));
    try {
      const container = await this.#inspect(one.Id, AbortSignal.any([signal, late.signal]));
      mute.delete(one.Id);
      return container;
    } catch (error) {
      if (late.signal.aborted) mute.add(one.Id);
      else if (!(error instanceof RucheError && error.code === 'engine-said-failed')) throw error;
      return inspectedByList(one);
    } finally {
      clearTimeout(timer);
    }
  }
}
