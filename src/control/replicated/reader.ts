import type { ServiceId, Task } from '../../model/index.ts';
import type { View } from '../../store/index.ts';

/** Reads the slots of a service over several acts, in each on the view that there is then, and counts what it looks at. */
export class Reader {
  view: View;
  /** Tasks and slots that were looked at: what it took. */
  looked = 0;
  readonly #service: ServiceId;

  constructor(view: View, service: ServiceId) {
    this.view = view;
    this.#service = service;
  }

  /** The tasks of a slot, live and history. */
  tasksOf(slot: number): readonly Task[] {
    const tasks = [...this.view.tasksOfSlot(this.#service, slot)];
    this.looked += Math.max(1, tasks.length);
    return tasks;
  }
}
