/** Decides which services of a stack a request can need. See docs/design/ingress.md#waiting. */
import { hasHttpRoutes, type Service, stackId } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { declaredDependencies } from '../../../replicas/state/index.ts';
import { nameOfSpec, servicesOfStack } from './lookup.ts';
import { dnsNamesOf, wordsOf } from './service-names.ts';

/**
 * Returns a function that gives the names of the other services which a service may call, directly or not. They are those in
 * its `depends_on`, and those that its settings name.
 *
 * A database or a cache is often named only in a configuration file. A service that has no route and depends on no other is
 * therefore taken to serve the whole stack.
 */
export function calleesInStack(view: View, stack: string): (caller: Service) => ReadonlySet<string> {
  const services = servicesOfStack(view, stack);
  const stored = view.get('stack', stackId(stack));
  const declared = stored && declaredDependencies(view, stored);
  const dependenciesOf = (name: string) =>
    (declared?.get(name) ?? []).flatMap(({ Service, Condition }) => (Condition === 'completed' ? [] : Service));
  const hostNames = [...services].flatMap(([name, { Spec }]) => dnsNamesOf(Spec).map((host) => ({ name, host })));
  const byHostName = Map.groupBy(hostNames, ({ host }) => host);
  const namedBy = (name: string) =>
    wordsOf(services.get(name)?.Spec ?? {}).flatMap((word) => byHostName.get(word)?.map((each) => each.name) ?? []);
  const shared = [...services].flatMap(([name, { Spec }]) =>
    hasHttpRoutes(Spec.Labels) || dependenciesOf(name).length > 0 ? [] : name,
  );

  return ({ Spec }) => {
    const reached = new Set([nameOfSpec(Spec)]);
    for (const name of reached) for (const next of [...dependenciesOf(name), ...namedBy(name)]) reached.add(next);
    for (const name of shared) reached.add(name);
    reached.delete(nameOfSpec(Spec));
    return reached;
  };
}
