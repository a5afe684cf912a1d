/** Finds the variables of a stack that an update of a service has replaced since its deployment. */
import { type ServiceSpec, stackId, stackVariablesId } from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { baseRevision, nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import { DOTENV } from './kept-variables.ts';

/**
 * Returns the services that no longer have the deployed value of a variable, by the name of the variable. An entry of
 * the environment belongs to a variable if it has its name or its value.
 */
export function overriddenVariables(view: View, stack: string): Map<string, string[]> {
  const overridden = new Map<string, string[]>();
  const base = baseRevision(view, stack)?.content;
  const stored = view.get('stack', stackId(stack));
  // A deployment that is in progress or has failed differs from the base revision too.
  const state = stored?.History.at(-1)?.State;
  if (base === undefined || (state !== 'succeeded' && state !== 'rolled-back')) return overridden;

  const values = new Map<string, string | undefined>(Object.entries(base.Checkout?.VariableFiles?.[DOTENV] ?? {}));
  for (const { Name, Value } of view.get('stackVariables', stackVariablesId(stack))?.Internal.Variables ?? [])
    values.set(Name, Value);
  const live = servicesOfStack(view, stack);
  for (const { Spec } of base.Services) {
    const service = live.get(nameOfSpec(Spec));
    if (service === undefined) continue;
    const [deployed, current] = [environmentOf(Spec), environmentOf(service.Spec)];
    const keys = new Set([...deployed.keys(), ...current.keys()]);
    const changed = [...keys].filter((key) => deployed.get(key) !== current.get(key));
    for (const [name, value] of values) {
      const isChanged = changed.some(
        (key) => key === name || (value && !values.has(key) && deployed.get(key) === value),
      );
      if (isChanged) overridden.set(name, [...(overridden.get(name) ?? []), nameOfSpec(Spec)]);
    }
  }
  return overridden;
}

function environmentOf({ TaskTemplate }: ServiceSpec): Map<string, string> {
  const entries = (TaskTemplate?.ContainerSpec?.Env ?? []).map((entry) => entry.split('='));
  return new Map(entries.map(([name = '', ...value]) => [name, value.join('=')]));
}
