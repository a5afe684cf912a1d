import type { Service } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { type Plan, planReplicas } from './decide.ts';
import { Reader } from './reader.ts';
import type { SlotBook } from './occupied-slots.ts';

/** A plan in the making: of a large service not all slots are looked at in one act. */
export class Planning {
  readonly #reader: Reader;
  readonly #steps: Generator<undefined, Plan>;

  constructor(view: View, service: Service, book: SlotBook) {
    this.#reader = new Reader(view, service.ID);
    this.#steps = planReplicas(this.#reader, service, book);
  }

  /** Goes on until some `limit` tasks were looked at; the plan when it is made, and how many it were. */
  goOn(view: View, limit: number): { readonly plan: Plan | undefined; readonly walked: number } {
    this.#reader.view = view;
    this.#reader.looked = 0;
    for (;;) {
      const { done, value } = this.#steps.next();
      if (done === true) return { plan: value, walked: this.#reader.looked };
      if (this.#reader.looked >= limit) return { plan: undefined, walked: this.#reader.looked };
    }
  }
}
