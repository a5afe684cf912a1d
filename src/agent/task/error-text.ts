/**
 * Longest text of an error in a task's status, in characters. An engine may tell the whole output of a program; the status travels to
 * the managers in one message with a thousand others, and is kept with the task.
 */
export const MAX_ERROR_CHARACTERS = 2_000;

/** The text, or its beginning. */
export function errorText(text: string): string {
  return text.length <= MAX_ERROR_CHARACTERS ? text : `${text.slice(0, MAX_ERROR_CHARACTERS - 1)}…`;
}
