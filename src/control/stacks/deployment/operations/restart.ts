/** Plans `ruche restart`, and the restarts that follow a rotation. */
import { reachable } from '../../../../base/index.ts';
import { desiredReplicas, isJob, type Service, serviceModeKind } from '../../../../model/index.ts';
import type { View } from '../../../../store/index.ts';
import { dependsOnOf, isCompletedOneShot } from '../../../replicas/state/index.ts';
import type { WriteContext } from '../../../runtime/write-context.ts';
import { serviceRestart } from '../../../services/writes/index.ts';
import { nameOfSpec, servicesOfStack, stackOfSpec } from '../revisions/lookup.ts';
import { planRestarts } from './restart-order.ts';
import type { MemberPlan } from './submit-operation.ts';

type Wait = MemberPlan['DependsOn'][number];

/**
 * Returns the restarts of some services, and of those that depend on them with `restart: true`. Only one is down at a
 * time, so that a failure spares the rest. Each waits until the one before it is ready, and until the first one and its own
 * dependencies are stable. The other monitor periods overlap.
 *
 * @param replaced The services whose tasks the same operation replaces first.
 */
export function restartMembers(
  view: View,
  {
    requested = [],
    replaced = [],
  }: { readonly requested?: readonly Service[]; readonly replaced?: readonly Service[] },
): MemberPlan[] {
  const named = [...requested, ...replaced];
  const stacks = new Set(named.flatMap(({ Spec }) => stackOfSpec(Spec) ?? []));
  const services = new Map([
    ...named.map((service) => [nameOfSpec(service.Spec), service] as const),
    ...[...stacks].flatMap((stack) => [...servicesOfStack(view, stack)]),
  ]);
  const namesOf = (list: readonly Service[]) => list.map(({ Spec }) => nameOfSpec(Spec));
  const dependencies = new Map(Array.from(services, ([name, service]) => [name, dependsOnOf(view, service)]));
  const canRestart = (name: string) => [services.get(name) ?? []].flat().some((each) => hasTasksToReplace(view, each));
  const steps = planRestarts(dependencies, canRestart, { requested: namesOf(requested), replaced: namesOf(replaced) });

  const dependenciesOf = (name: string) => (dependencies.get(name) ?? []).map(({ Service }) => Service);
  const started = namesOf(replaced);
  let previous: Wait[] = started.map((Service) => ({ Service, Condition: 'completed' }));
  return steps.flatMap(({ name, trigger }): MemberPlan | [] => {
    const service = services.get(name);
    // A rotation updates its services in the order of their dependencies, so they need no second restart.
    if (service === undefined || replaced.includes(service)) return [];
    const needed = reachable(dependenciesOf(name), dependenciesOf);
    const stable = started.filter((each) => needed.has(each));
    const DependsOn: Wait[] = [
      ...stable.map((Service) => ({ Service, Condition: 'completed' }) as const),
      ...previous.filter(({ Service }) => !stable.includes(Service)),
    ];
    const action = isJob(service.Spec) ? 'run' : 'restart';
    const mustComplete = isJob(service.Spec) || isCompletedOneShot(view, service);
    previous = [{ Service: name, Condition: mustComplete || started.length === 0 ? 'completed' : 'healthy' }];
    started.push(name);
    return { service, action, DependsOn, ...(trigger && { trigger }), ...(mustComplete && { MustComplete: true }) };
  });
}

function hasTasksToReplace(view: View, service: Service): boolean {
  if (isJob(service.Spec) || isCompletedOneShot(view, service)) return false;
  return serviceModeKind(service.Spec) === 'global' || desiredReplicas(service.Spec) > 0;
}

/**
 * Throws the error that the restart of a member would have now, so that none of them starts.
 *
 * @param repeats Whether the user has agreed to run jobs and completed services again.
 */
export function checkRestarts(
  view: View,
  members: readonly MemberPlan[],
  repeats: boolean,
  context: WriteContext,
): void {
  for (const { service, action } of members)
    if (action !== 'update') serviceRestart(view, service, context, { repeats });
}
