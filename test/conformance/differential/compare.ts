import type { EngineKind } from '../../support/engines.ts';
import { classes, type DifferenceClass } from './classes.ts';
import { isDocument } from './scenario.ts';
import { describeStep, hasSucceeded, isRead, type Outcome, type Sequence, type Step } from './steps.ts';

/** One value that differs. A value is `undefined` if that server's response does not have it. */
export interface Mismatch {
  /** `status` if the statuses differ, or else a path in the body, such as `.Spec.Name`. */
  readonly path: string;
  readonly docker: unknown;
  readonly ruche: unknown;
}

export interface Verdict {
  /** The number of steps that were compared. */
  readonly compared: number;
  /** The names of the listed classes that occurred. */
  readonly listed: ReadonlySet<string>;
  /** The unlisted mismatches of each step that has any, by the index of the step. */
  readonly unlisted: ReadonlyMap<number, readonly Mismatch[]>;
}

function diff(docker: unknown, ruche: unknown, path: string): Mismatch[] {
  if (Array.isArray(docker) && Array.isArray(ruche) && docker.length === ruche.length)
    return docker.flatMap((item, index) => diff(item, ruche[index], `${path}.${index}`));
  if (!isDocument(docker) || !isDocument(ruche)) return docker === ruche ? [] : [{ path, docker, ruche }];
  const keys = new Set([...Object.keys(docker), ...Object.keys(ruche)]);
  return [...keys].flatMap((key) => diff(docker[key], ruche[key], `${path}.${key}`));
}

/** Compares the outcomes of a sequence on Docker and on Ruche. */
export function compare(
  { steps }: Sequence,
  engine: EngineKind,
  docker: readonly Outcome[],
  ruche: readonly Outcome[],
): Verdict {
  const listed = new Set<string>();
  const unlisted = new Map<number, Mismatch[]>();
  let compared = 0;
  for (const [index, step] of steps.entries()) {
    const [expected, actual] = [docker[index], ruche[index]] as [Outcome, Outcome];
    const mismatches =
      expected.status === actual.status
        ? diff(expected.body, actual.body, '')
        : [{ path: 'status', docker: expected, ruche: actual }];
    for (const mismatch of mismatches) {
      const found = classes.find((candidate) => covers(candidate, engine, step, mismatch));
      if (found !== undefined) listed.add(found.name);
      else unlisted.set(index, [...(unlisted.get(index) ?? []), mismatch]);
    }
    compared++;
    // If only one server made a change, their states differ, and the remaining steps cannot be compared.
    if (hasLastingEffect(step) && hasSucceeded(step, expected) !== hasSucceeded(step, actual)) break;
  }
  return { compared, listed, unlisted };
}

function covers(
  { engine: only, request, matches }: DifferenceClass,
  engine: EngineKind,
  step: Step,
  mismatch: Mismatch,
): boolean {
  return (only ?? engine) === engine && request.test(describeStep(step)) && matches(mismatch, step);
}

const hasLastingEffect = (step: Step): boolean => !isRead(step) && (step.kind === 'cli' || step.undo === undefined);

const MAX_REPORTED_MISMATCHES = 8;
const MAX_VALUE_LENGTH = 400;

/**
 * Describes the first unlisted difference, or returns `undefined` if there is none. The transcript has only the earlier
 * steps that changed an object on which the differing step depends.
 */
export function report(
  { seed, prefix, steps }: Sequence,
  docker: readonly Outcome[],
  { unlisted }: Verdict,
): string | undefined {
  const [first] = unlisted;
  if (first === undefined) return undefined;
  const [last, mismatches] = first;
  const namesIn = (step: Step) => describeStep(step).match(new RegExp(`${prefix}[a-z]+\\d+x`, 'g')) ?? [];
  const failed = steps[last] as Step;
  const relevant = new Set(namesIn(failed));
  // A list depends on every object, even if its filters name only some.
  const isList = failed.kind === 'cli' ? failed.isRead : /^\/\w+(\/json|\/prune)?$/.test(failed.path);
  const transcript = [`> ${describeStep(failed)}`];
  for (let index = last - 1; index >= 0; index--) {
    const step = steps[index] as Step;
    if (!hasLastingEffect(step) || !hasSucceeded(step, docker[index] as Outcome)) continue;
    const names = namesIn(step);
    if (!isList && names.length > 0 && !names.some((name) => relevant.has(name))) continue;
    for (const name of names) relevant.add(name);
    transcript.unshift(`  ${describeStep(step)}`);
  }
  const show = (value: unknown) => JSON.stringify(value)?.slice(0, MAX_VALUE_LENGTH) ?? '(absent)';
  const details = mismatches
    .slice(0, MAX_REPORTED_MISMATCHES)
    .map(
      ({ path, docker, ruche }) => `    ${path || 'body'}\n      Docker: ${show(docker)}\n      Ruche:  ${show(ruche)}`,
    );
  return [`Seed ${seed} differs at step ${last + 1}. Run it alone with SEED=${seed}.`, ...transcript, ...details].join(
    '\n',
  );
}
