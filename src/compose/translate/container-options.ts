import { labelRegistry } from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeService } from '../load/schema.ts';
import { own } from '../records.ts';
import type { Place } from './context.ts';

type OptionLabel = Extract<keyof typeof labelRegistry, `ruche.container.${string}`>;

/** Collects the options of one service, and reports an invalid value at the key that it comes from. */
export class ContainerOptions {
  readonly #written: ComposeService['labels'];
  readonly #entries = new Map<OptionLabel, Set<string>>();
  readonly #places = new Map<OptionLabel, Place>();

  /** @param written The service's own labels, which can set the same options. */
  constructor(written: ComposeService['labels']) {
    this.#written = written;
  }

  /** Sets an option, or adds an entry to an option that is a list. */
  add(label: OptionLabel, value: string, place: Place): void {
    const { type } = labelRegistry[label];
    const parsed = type.parse(value);
    // A comma in one entry must not add a second one.
    if (parsed === undefined || (Array.isArray(parsed) && parsed.length > 1)) {
      const expected = type.expected.replace(/^a comma-separated list of up to \d+ entries/, 'a value');
      place.reject('invalid', `expected ${expected}, not ${quote(value)}`);
      return;
    }
    this.#entries.set(label, (this.#entries.get(label) ?? new Set()).add(value));
    this.#places.set(label, place);
  }

  has(label: OptionLabel): boolean {
    return this.#entries.has(label);
  }

  /** Returns the labels, and reports those that the service also sets by itself. */
  labels(): Record<string, string> {
    for (const [label, place] of this.#places)
      if (own(this.#written, label) !== undefined)
        place.reject('invalid', `this sets the label ${label}, which the service also has; remove one of them`);
    return Object.fromEntries([...this.#entries].map(([label, entries]) => [label, [...entries].join(',')]));
  }
}
