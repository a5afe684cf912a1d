import type { View } from '../../src/store/index.ts';

/** Wraps a view and counts the objects that are read through it. */
export class CountingView {
  reads = 0;
  readonly view: View;

  constructor(view: View) {
    this.view = new Proxy(view, { get: (target, name) => this.#wrapMember(target, name) });
  }

  /**
   * Wraps a method of the view. A returned object counts as one read, and a returned iterable counts one read per item
   * consumed.
   */
  #wrapMember(target: View, name: string | symbol): unknown {
    const member: unknown = Reflect.get(target, name, target);
    if (typeof member !== 'function') return member;
    return (...args: readonly unknown[]) => {
      const result: unknown = Reflect.apply(member, target, args);
      if (typeof result !== 'object' || result === null) return result;
      if (Symbol.iterator in result) return this.#countItems(result as Iterable<unknown>);
      this.reads++;
      return result;
    };
  }

  *#countItems(objects: Iterable<unknown>): Iterable<unknown> {
    for (const object of objects) {
      this.reads++;
      yield object;
    }
  }
}
