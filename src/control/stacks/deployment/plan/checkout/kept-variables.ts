/** Applies the variables of `ruche env` to the `.env` that the cluster keeps for other checkouts. */
import {
  type CheckoutRecord,
  type RevisionContent,
  type StackVariable,
  type StackVariables,
  stackVariablesId,
  withoutFallbacks,
} from '../../../../../model/index.ts';
import { baseRevision } from '../../revisions/lookup.ts';
import type { DeployRequest } from '../inputs.ts';
import type { ProposedRevision } from '../proposed-revision.ts';

export const DOTENV = '.env';

export function deployedDotenv(base: RevisionContent | undefined): Map<string, string> {
  return new Map(Object.entries(base?.Checkout?.VariableFiles?.[DOTENV] ?? {}));
}

/** Reports whether a variable has changed since a revision was deployed. */
export function isNewerThan(base: RevisionContent | undefined, { Generation }: StackVariable): boolean {
  return Generation > (base?.Inputs?.VariablesGeneration ?? 0);
}

/** Returns the stored variables, and the removals that the revision `base` has not deployed yet. */
export function currentVariables(
  stored: StackVariables | undefined,
  base: RevisionContent | undefined,
): StackVariable[] {
  return stored?.Internal.Variables.filter((each) => each.Value !== undefined || isNewerThan(base, each)) ?? [];
}

/** Takes some variables out of the deployed `.env`, which would otherwise bring back a value that has been removed. */
export function withoutVariables(record: CheckoutRecord, variables: readonly StackVariable[]): CheckoutRecord {
  const dotenv = record.VariableFiles?.[DOTENV];
  if (dotenv === undefined) return record;
  const names = new Set(variables.map(({ Name }) => Name));
  const rest = Object.entries(dotenv).filter(([name]) => !names.has(name));
  const templates = Object.entries(record.VariableTemplates?.[DOTENV] ?? {})
    .filter(([name]) => !names.has(name))
    .map(([name, template]) => [name, withoutFallbacks(template, (other) => names.has(other))]);
  const overridden = variables.filter(({ Name, Value }) => Value !== undefined && Object.hasOwn(dotenv, Name));
  const OverriddenLines = [
    ...new Set([...(record.OverriddenLines ?? []), ...overridden.map(({ Name }) => Name)]),
  ].sort();
  return {
    ...record,
    ...(OverriddenLines.length > 0 && { OverriddenLines }),
    VariableFiles: { ...record.VariableFiles, [DOTENV]: Object.fromEntries(rest) },
    ...(record.VariableTemplates && {
      VariableTemplates: { ...record.VariableTemplates, [DOTENV]: Object.fromEntries(templates) },
    }),
  };
}

/** Takes the values of the last deployment's shell out of its stored project, if `ruche env` has changed those variables since. */
export function withoutReplacedValues(base: RevisionContent, variables: readonly StackVariable[]): CheckoutRecord {
  const { Checkout: record = {} } = base;
  if (record.Project === undefined) return record;
  const replaced = variables.filter((each) => isNewerThan(base, each));
  const names = new Set(replaced.map(({ Name }) => Name));
  const values = Object.entries(record.Project.Values ?? {}).filter(([name]) => !names.has(name));
  return { ...record, Project: { ...record.Project, Values: Object.fromEntries(values) } };
}

/**
 * Takes the stored and the removed variables out of the deployed `.env`, if a request applies them but keeps the previous record of the
 * checkout. A removal counts as deployed from now on, so the next deployment would otherwise bring the value back.
 */
export function withUpdatedDotenv(proposed: ProposedRevision, { sent }: DeployRequest): ProposedRevision {
  const { view, stack, content } = proposed;
  if (sent.Checkout !== undefined || sent.Variables === undefined || content.Checkout === undefined) return proposed;
  const stored = view.get('stackVariables', stackVariablesId(stack));
  const Checkout = withoutVariables(content.Checkout, currentVariables(stored, baseRevision(view, stack)?.content));
  return { ...proposed, content: { ...content, Checkout } };
}
