import { IdMap } from '../../base/index.ts';
import { desiredReplicas, type Service, type ServiceId, type Task } from '../../model/index.ts';
import { isLeaving } from './migration.ts';
import { isLive } from './slot.ts';

interface Found {
  /** Slots with a live task. */
  readonly live: SlotSet;
  /** Slots with any other. */
  past: SlotSet | undefined;
  /** Of the live ones. */
  specVersion: number | undefined;
  /** Live tasks share a slot, leave it, are of several specs, or one of the tasks changed meanwhile. */
  isMoving: boolean;
}

/**
 * What one walk over all tasks tells of replicated services: those that are as they are meant to be need no look at their tasks. That
 * is nearly all of them when a leadership begins, and a million tasks found one by one take a second for each loop that does so (bench
 * `scheduler`, cold start). Kept only for that walk.
 */
export class ServiceSurvey {
  readonly #found = new IdMap<ServiceId, Found>();

  note(task: Task): void {
    const found = this.#of(task.ServiceID);
    if (!isLive(task)) {
      found.past ??= new SlotSet();
      found.past.add(task.Slot);
      return;
    }
    const { SpecVersion } = task.Internal;
    found.specVersion ??= SpecVersion;
    if (!found.live.add(task.Slot) || found.specVersion !== SpecVersion || isLeaving(task)) found.isMoving = true;
  }

  /** A task of the service changed during the walk: what was noted may be of before or after. */
  doubt(id: ServiceId): void {
    this.#of(id).isMoving = true;
  }

  /** Services that have tasks, be they there themselves or not. */
  *services(): Iterable<ServiceId> {
    for (const [id] of this.#found.entries()) yield id;
  }

  /** Whether the service has one live task of its current spec in each of so many slots as it is to have, and beyond these nothing. */
  isAtRest({ ID, Spec, Internal }: Service): boolean {
    const wanted = desiredReplicas(Spec);
    const found = this.#found.get(ID);
    if (found === undefined) return wanted === 0;
    if (found.isMoving || found.live.size !== wanted) return false;
    if (wanted > 0 && found.specVersion !== Internal.SpecVersion) return false;
    return found.past === undefined || found.past.isWithin(found.live);
  }

  /** Slots of the service that have a live task. */
  liveSlots(id: ServiceId): Iterable<number> {
    return this.#found.get(id)?.live.each() ?? [];
  }

  #of(id: ServiceId): Found {
    let found = this.#found.get(id);
    if (found === undefined) {
      found = { live: new SlotSet(), past: undefined, specVersion: undefined, isMoving: false };
      this.#found.set(id, found);
    }
    return found;
  }
}

const WORD_BITS = 32;

/** Numbers of slots, a bit each: services fill theirs from 1 on, so that few bits are for nothing. */
class SlotSet {
  readonly #words: number[] = [];
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** False when it was there already. */
  add(slot: number): boolean {
    const at = Math.floor(slot / WORD_BITS);
    while (this.#words.length <= at) this.#words.push(0);
    const word = this.#words[at] ?? 0;
    const bit = 1 << (slot % WORD_BITS);
    if ((word & bit) !== 0) return false;
    this.#words[at] = word | bit;
    this.#size++;
    return true;
  }

  *each(): Iterable<number> {
    for (const [at, word] of this.#words.entries())
      for (let bit = 0; bit < WORD_BITS; bit++) if ((word & (1 << bit)) !== 0) yield at * WORD_BITS + bit;
  }

  /** Whether all of these are among the others. */
  isWithin(others: SlotSet): boolean {
    return this.#words.every((word, at) => (word & ~(others.#words[at] ?? 0)) === 0);
  }
}
