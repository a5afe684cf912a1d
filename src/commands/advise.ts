import { Advice, remediesIn } from '../base/index.ts';
import type { Remedy } from './remedy.ts';
import { commandOf } from './render.ts';

/** A message that may recommend remedies. Errors and findings accept one, and pass its remedies on to the clients. */
export type Explanation = string | Advice<Remedy>;

type Part = Explanation | Remedy | number | undefined;

/**
 * A template tag that writes each remedy as its command, and also keeps it as data. The text and the remedies of a
 * message therefore cannot disagree.
 *
 * @example
 * throw impossible(advise`${Service} has no task; run: ${{ Kind: 'restart', Service }}`);
 */
export function advise(literals: TemplateStringsArray, ...parts: readonly Part[]): Advice<Remedy> {
  const advice = parts.map(adviceOf);
  const text = String.raw({ raw: literals }, ...advice);
  return new Advice(
    text,
    advice.flatMap(({ remedies }) => remedies),
  );
}

/** Returns the end of a sentence that offers a remedy as an alternative, or nothing if that would be refused now. */
export function orRun(remedy: Remedy | undefined): Explanation {
  return remedy === undefined ? '' : advise`, or run: ${remedy}`;
}

/** Joins messages and remedies as `Array.join` does, and keeps the remedies as data. */
export function joinAdvice(parts: readonly Part[], separator: string): Advice<Remedy> {
  const advice = parts.map(adviceOf);
  return new Advice(
    advice.join(separator),
    advice.flatMap(({ remedies }) => remedies),
  );
}

/** Returns the field `Remedies` of a response that has these messages. It lists each remedy once. */
export function remediesOf(...messages: readonly (Explanation | undefined)[]): { Remedies?: Remedy[] } {
  const remedies = messages.flatMap((message = '') => remediesIn(message));
  const byCommand = new Map(remedies.map((remedy) => [commandOf(remedy), remedy]));
  return byCommand.size === 0 ? {} : { Remedies: [...byCommand.values()] };
}

/** Returns the fields `Message` and `Remedies` of a response. */
export function toMessage(message: Explanation): { Message: string; Remedies?: Remedy[] } {
  return { Message: String(message), ...remediesOf(message) };
}

function adviceOf(part: Part): Advice<Remedy> {
  if (part instanceof Advice) return part;
  return typeof part === 'object' ? new Advice(commandOf(part), [part]) : new Advice(String(part), []);
}
