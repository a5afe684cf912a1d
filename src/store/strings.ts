import { taskStateOrder } from '../model/index.ts';

/** Limits on the number and length of interned strings, because users and engines can produce any message. */
const MAX_STRINGS = 1_000;
const MAX_LENGTH = 64;

/**
 * Interns strings, because the codec would otherwise create separate states and messages for each of a million tasks.
 * Task states map to the literals in the code, which compare by identity instead of character by character.
 */
export class StringInterner {
  readonly #strings = new Map<string, string>(Object.keys(taskStateOrder).map((state) => [state, state]));

  intern<T extends string>(text: T): T {
    const interned = this.#strings.get(text);
    // The strings are equal, so they have the same type.
    if (interned !== undefined) return interned as T;
    const copy = flatString(text);
    if (this.#strings.size < MAX_STRINGS && copy.length <= MAX_LENGTH) this.#strings.set(copy, copy);
    return copy;
  }
}

/** V8 copies substrings up to this length. Longer ones are slices that point into the parent string. */
const COPIED_LENGTH = 12;

const halves = ['', ''];

/**
 * Returns a copy of the string with its own storage. The codec returns slices of one string for the whole entry, and
 * any slice keeps that string in memory, at about 300 bytes per task. Slices are also slow to compare.
 */
export function flatString<T extends string>(text: T): T {
  if (text.length <= COPIED_LENGTH) return text;
  halves[0] = text.slice(0, COPIED_LENGTH);
  halves[1] = text.slice(COPIED_LENGTH);
  // The strings are equal, so they have the same type.
  return halves.join('') as T;
}
