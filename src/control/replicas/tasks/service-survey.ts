import { IdMap } from '../../../base/index.ts';
import { desiredSlots, type Service, type ServiceId, type Task } from '../../../model/index.ts';
import { isMigrating } from './migration.ts';
import { isLive } from './slot.ts';

interface ServiceSummary {
  /** Slots that have a live task. */
  readonly live: SlotSet;
  /** Slots that have a task that is no longer live. */
  historical: SlotSet | undefined;
  /** The spec version of the live tasks. */
  specVersion: number | undefined;
  /** True if live tasks share a slot, are migrating or differ in spec version, or if a task changed during the scan. */
  isInFlux: boolean;
}

/**
 * Summarizes replicated services in a single scan of all tasks, so that a new leader can skip the services that have
 * already converged.
 *
 * Nearly all services have converged when a leader is elected. Looking up a million tasks service by service takes
 * about one second per control loop (see the cold start case of the `scheduler` benchmark). A survey is valid only for
 * the scan that built it.
 */
export class ServiceSurvey {
  readonly #summaries = new IdMap<ServiceId, ServiceSummary>();

  record(task: Task): void {
    const summary = this.#getOrCreate(task.ServiceID);
    if (!isLive(task)) {
      summary.historical ??= new SlotSet();
      summary.historical.add(task.Slot);
      return;
    }
    const { SpecVersion } = task.Internal;
    summary.specVersion ??= SpecVersion;
    if (!summary.live.add(task.Slot) || summary.specVersion !== SpecVersion || isMigrating(task))
      summary.isInFlux = true;
  }

  /** Marks a service whose tasks changed during the scan, because its summary may mix old and new state. */
  invalidate(id: ServiceId): void {
    this.#getOrCreate(id).isInFlux = true;
  }

  /** Yields the IDs of all services that have tasks, including services that no longer exist. */
  *services(): Iterable<ServiceId> {
    for (const [id] of this.#summaries.entries()) yield id;
  }

  /**
   * Reports whether the service has the desired number of slots, each with exactly one live task of the current spec,
   * and no tasks in other slots.
   */
  isConverged(service: Service): boolean {
    const { ID, Internal } = service;
    const desired = desiredSlots(service);
    const summary = this.#summaries.get(ID);
    if (summary === undefined) return desired === 0;
    if (summary.isInFlux || summary.live.size !== desired) return false;
    if (desired > 0 && summary.specVersion !== Internal.SpecVersion) return false;
    return summary.historical === undefined || summary.historical.isSubsetOf(summary.live);
  }

  /** Returns the slots of the service that have a live task. */
  liveSlots(id: ServiceId): Iterable<number> {
    return this.#summaries.get(id)?.live.values() ?? [];
  }

  #getOrCreate(id: ServiceId): ServiceSummary {
    let summary = this.#summaries.get(id);
    if (summary === undefined) {
      summary = { live: new SlotSet(), historical: undefined, specVersion: undefined, isInFlux: false };
      this.#summaries.set(id, summary);
    }
    return summary;
  }
}

const WORD_BITS = 32;

/** A bit set of slot numbers. Services fill their slots from 1 upward, so the set is dense. */
class SlotSet {
  readonly #words: number[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Returns false if the slot was already in the set. */
  add(slot: number): boolean {
    const wordIndex = Math.floor(slot / WORD_BITS);
    while (this.#words.length <= wordIndex) this.#words.push(0);
    const word = this.#words[wordIndex] ?? 0;
    const bit = 1 << (slot % WORD_BITS);
    if ((word & bit) !== 0) return false;
    this.#words[wordIndex] = word | bit;
    this.#size++;
    return true;
  }

  *values(): Iterable<number> {
    for (const [wordIndex, word] of this.#words.entries())
      for (let bit = 0; bit < WORD_BITS; bit++) if ((word & (1 << bit)) !== 0) yield wordIndex * WORD_BITS + bit;
  }

  isSubsetOf(other: SlotSet): boolean {
    return this.#words.every((word, wordIndex) => (word & ~(other.#words[wordIndex] ?? 0)) === 0);
  }
}
