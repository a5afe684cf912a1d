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
