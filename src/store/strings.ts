import { taskStateOrder } from '../model/index.ts';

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

/** Shorter parts of a text are copies; longer ones only point into it. */
const COPIED_LENGTH = 12;

const halves = ['', ''];

/**
 * The same text as characters of its own. What the codec makes of an entry are windows into one text of the whole entry, which stays
 * in memory as long as one of them does: 300 bytes for each of a million tasks; and an id that is a window is compared slowly.
 */
export function ownText<T extends string>(text: T): T {
  if (text.length <= COPIED_LENGTH) return text;
  halves[0] = text.slice(0, COPIED_LENGTH);
  halves[1] = text.slice(COPIED_LENGTH);
  // It is equal, so it is of the same type.
  return halves.join('') as T;
}
