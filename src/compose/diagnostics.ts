import { RucheError, sanitizeLine } from '../base/index.ts';
import { editDistance } from '../model/index.ts';
import { stackError } from './errors.ts';

const MAX_LISTED_PROBLEMS = 30;
/** The limits on text from a file that is repeated in a message, in characters. */
const MAX_QUOTED_LENGTH = 200;
const MAX_MESSAGE_LENGTH = 1_000;
/** The limits on the work of a spelling suggestion. */
const MAX_SUGGESTED_LENGTH = 64;
const MAX_CANDIDATES = 500;

/** A place in a Compose file or an environment file. */
export interface Location {
  /** The path of the file, relative to the working directory if the file is inside it. */
  readonly file: string;
  /** The line, starting at 1. It is 0 for a problem with the whole file. */
  readonly line: number;
  /** The path of the key, such as `services.web.ports[0]`. It is empty outside of any key. */
  readonly key: string;
  /** The untrusted values without which the text at this place would be another one. */
  readonly changedBy?: readonly UntrustedValue[];
  /** The names of the variables whose values are a part of the text at this place, except for those that Ruche sets itself. */
  readonly variables?: readonly string[];
}

/** A variable from the cluster whose authors the caller does not trust. */
export interface UntrustedValue {
  readonly name: string;
  /** Follows the name in a message, such as `in the deployed .env`. */
  readonly origin: string;
  readonly authors: readonly string[];
  /**
   * Marks a change with `ruche env` or to the deployed `.env`, which may have replaced a trusted value. That value is lost, so no
   * comparison can show that the change is harmless, and it counts for every text that reads the variable.
   */
  readonly change?: 'set' | 'removed';
}

export type ProblemCause =
  /** The file breaks a rule of YAML, of the Compose specification or of service specs. */
  | 'invalid'
  /** The input exceeds one of the limits in `budget.ts`. */
  | 'too-large'
  | 'missing-file'
  | 'missing-variable'
  /** A value from the cluster would choose what the client reads or runs. */
  | 'untrusted-value'
  /** A relative bind mount cannot be uploaded with the stack. */
  | 'relative-bind-mount'
  /** The key would lose data or expose it. The message has the line with which the file can ask for that. */
  | 'refused'
  /** The key cannot work on a cluster. */
  | 'unsupported';

/** A reason why a project cannot be deployed. */
export interface Problem extends Location {
  readonly cause: ProblemCause;
  readonly message: string;
}

/**
 * Tells the user how a key was translated. A `warning` means that the result may not be what the file intends. A `notice`
 * is a difference from Compose that is worth reading once. An `info` is harmless, so only a verbose plan shows it.
 */
export interface Note extends Location {
  readonly level: 'info' | 'notice' | 'warning';
  readonly message: string;
}

/** Combines a location and a message. The result is short and safe to print, although both contain untrusted text. */
export function located({ file, line, key }: Location, message: string): Location & { readonly message: string } {
  return {
    file: shorten(file, MAX_QUOTED_LENGTH),
    line,
    key: shorten(key, MAX_QUOTED_LENGTH),
    message: shorten(message, MAX_MESSAGE_LENGTH),
  };
}

/** Formats a problem or a note as `compose.yaml:7: services.web.image: message`. */
export function formatDiagnostic({ file, line, key, message }: Problem | Note): string {
  return [line === 0 ? file : `${file}:${line}`, key, message].filter((part) => part !== '').join(': ');
}

/** Returns the error `compose-rejected`, whose message has one line for each problem. */
export function problemError(problems: readonly Problem[]): RucheError {
  const lines = problems.slice(0, MAX_LISTED_PROBLEMS).map(formatDiagnostic);
  if (problems.length > lines.length) lines.push(`and ${problems.length - lines.length} more`);
  const text = problems.length === 1 ? lines : [`the project has ${problems.length} problems:`, ...lines];
  return stackError('compose-rejected', { text: text.join('\n  '), problems });
}

/** Returns the problems of an error from `loadProject` or `translateProject`, or none for any other error. */
export function problemsOf(error: unknown): readonly Problem[] {
  if (!(error instanceof RucheError) || error.code !== 'compose-rejected') return [];
  return (error.params.problems ?? []) as readonly Problem[];
}

/** Throws `compose-rejected` with one problem. */
export function fail(at: Location, message: string, cause: ProblemCause = 'invalid'): never {
  throw problemError([{ cause, ...located(at, message) }]);
}

export function quote(text: string): string {
  return `"${shorten(text, MAX_QUOTED_LENGTH)}"`;
}

/** Returns a clause such as `; did you mean "image"?` if a candidate resembles the input, or else the fallback. */
export function suggestion(input: string, candidates: Iterable<string>, fallback = ''): string {
  if (input.length > MAX_SUGGESTED_LENGTH) return fallback;
  const [nearest] = [...candidates]
    .slice(0, MAX_CANDIDATES)
    .filter((name) => name.length <= MAX_SUGGESTED_LENGTH)
    .map((name) => ({ name, distance: editDistance(input.toLowerCase(), name.toLowerCase()) }))
    .sort((a, b) => a.distance - b.distance);
  const maxDistance = Math.max(2, Math.floor(input.length / 3));
  return nearest !== undefined && nearest.distance <= maxDistance ? `; did you mean ${quote(nearest.name)}?` : fallback;
}

function shorten(text: string, maxLength: number): string {
  return sanitizeLine(text.length > maxLength ? `${text.slice(0, maxLength)}...` : text);
}
