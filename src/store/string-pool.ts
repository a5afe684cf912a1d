import { taskStateOrder } from '../model/index.ts';
import { ownText } from './copy-string.ts';

/** Texts kept; beyond that, and longer than that, each stands for itself: words that people and engines make up have no end. */
const MAX_TEXTS = 1_000;
const MAX_LENGTH = 64;

/**
 * Equal texts as one: the log's codec makes states and messages anew for each of a million tasks. States are the very texts of the code,
 * since others are compared with those letter by letter.
 */
export class SharedTexts {
  readonly #texts = new Map<string, string>(Object.keys(taskStateOrder).map((state) => [state, state]));

  of<T extends string>(text: T): T {
    const known = this.#texts.get(text);
    // It is equal, so it is of the same type.
    if (known !== undefined) return known as T;
    const own = ownText(text);
    if (this.#texts.size < MAX_TEXTS && own.length <= MAX_LENGTH) this.#texts.set(own, own);
    return own;
  }
}
