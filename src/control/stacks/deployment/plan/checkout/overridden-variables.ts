/** Finds the variables of a stack that an update of a service has replaced since its deployment. */
import { type ServiceSpec, stackId, stackVariablesId } from '../../../../../model/index.ts';
import type { View } from '../../../../../store/index.ts';
import { declaredSpecs } from '../../revisions/declared-specs.ts';
import { baseRevision, servicesOfStack } from '../../revisions/lookup.ts';
import { DOTENV, isNewerThan } from './kept-variables.ts';

/** An entry of a service's environment that no longer has the deployed value of a variable. */
interface OverriddenEntry {
  readonly variable: string;
  readonly service: string;
  readonly key: string;
}

/** An entry belongs to a variable if the deployment gave it the variable's name or value. */
export function overriddenEntries(view: View, stack: string): OverriddenEntry[] {
  const base = baseRevision(view, stack)?.content;
  // A deployment that is in progress or has failed differs from the base revision too.
  const state = view.get('stack', stackId(stack))?.History.at(-1)?.State;
  if (base === undefined || (state !== 'succeeded' && state !== 'rolled-back')) return [];

  const values = new Map<string, string | undefined>(Object.entries(base.Checkout?.VariableFiles?.[DOTENV] ?? {}));
  for (const variable of view.get('stackVariables', stackVariablesId(stack))?.Internal.Variables ?? [])
    values.set(variable.Name, isNewerThan(base, variable) ? undefined : variable.Value);
  const live = servicesOfStack(view, stack);
  return [...declaredSpecs(base)].flatMap(([service, spec]) => {
    const current = environmentOf(live.get(service)?.Spec ?? spec);
    const changed = [...environmentOf(spec)].filter(([key, value]) => current.get(key) !== value);
    return changed.flatMap(([key, deployed]) => {
      const withValue = [...values].filter(([, value]) => value && value === deployed).map(([name]) => name);
      return (values.has(key) ? [key] : withValue).map((variable) => ({ variable, service, key }));
    });
  });
}

/** Returns the services that no longer have the deployed value of a variable, by the name of the variable. */
export function overriddenVariables(view: View, stack: string): Map<string, string[]> {
  const byVariable = Map.groupBy(overriddenEntries(view, stack), ({ variable }) => variable);
  const servicesOf = (entries: OverriddenEntry[]) => [...new Set(entries.map(({ service }) => service))];
  return new Map(Array.from(byVariable, ([name, entries]) => [name, servicesOf(entries)]));
}

function environmentOf({ TaskTemplate }: ServiceSpec): Map<string, string> {
  const entries = (TaskTemplate?.ContainerSpec?.Env ?? []).map((entry) => entry.split('='));
  return new Map(entries.map(([name = '', ...value]) => [name, value.join('=')]));
}
