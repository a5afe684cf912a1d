/** Determines which variables of `ruche env` the running revision has. */
import { type StackVariable, stackId, stackVariablesId } from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { baseRevision, contentOf, latestRecord } from '../../revisions/lookup.ts';
import { recordedAuthors, usedStoredVariable, variableKey } from './input-authors.ts';
import { currentVariables, deployedDotenv, isNewerThan } from './kept-variables.ts';

interface VariableStatus extends StackVariable {
  /** The first two await a deployment. A variable is `unused` if the running revision does not need it, or has overridden it. */
  readonly State: 'changed' | 'removed' | 'deployed' | 'unused';
  /** Whether a revision that no longer runs has already deployed this change. */
  readonly WasRolledBack: boolean;
}

/**
 * Compares the variables of a stack with its running revision. They are sorted by name. A removal is left out if that
 * revision does not have the variable, because there is nothing to deploy.
 */
export function variableStatuses(view: View, stack: string): VariableStatus[] {
  const stored = view.get('stackVariables', stackVariablesId(stack));
  if (stored === undefined) return [];
  const base = baseRevision(view, stack)?.content;
  const used = recordedAuthors(base);
  const dotenv = deployedDotenv(base);
  const stateOf = (variable: StackVariable): VariableStatus['State'] => {
    if (variable.Value === undefined) return 'removed';
    const equalsDotenv = variable.Template === undefined && dotenv.get(variable.Name) === variable.Value;
    if (dotenv.has(variable.Name)) return equalsDotenv ? 'deployed' : 'changed';
    if (isNewerThan(base, variable)) return 'changed';
    return used.has(variableKey(variable)) ? 'deployed' : 'unused';
  };
  // A deployment that is in progress or has failed may have given the variable to some services.
  const record = view.get('stack', stackId(stack));
  const latest = record && latestRecord(record);
  const isMixed = latest !== undefined && latest.State !== 'succeeded' && latest.State !== 'rolled-back';
  const mayRun = (name: string) => isMixed || dotenv.has(name) || usedStoredVariable(used, name);
  const wasRolledBack = (variable: StackVariable) =>
    record !== undefined &&
    isNewerThan(base, variable) &&
    record.History.some(
      ({ Number: number, State }) =>
        (State === 'rolled-back' || State === 'succeeded') && !isNewerThan(contentOf(view, record, number), variable),
    );
  return currentVariables(stored, base)
    .filter(({ Name, Value }) => Value !== undefined || mayRun(Name))
    .map((variable) => ({ ...variable, State: stateOf(variable), WasRolledBack: wasRolledBack(variable) }));
}
