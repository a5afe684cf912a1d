/** Applies the table in `model/access/service-role.ts` to stored services and stacks. */
import {
  type Concern,
  cloneId,
  roleCountsFor,
  roleOfStackName,
  type Service,
  STACK_LABEL,
  type StackRole,
  type StoredStack,
  stackId,
} from '../model/index.ts';
import type { View } from './view.ts';

/** A service without a stack belongs to an application. So does a stack that has only the name of a preview. */
export function roleOfStack(view: View, stack: string | undefined): StackRole {
  const role = roleOfStackName(stack);
  if (stack === undefined || role === 'application') return role;
  // The record of a clone is created before its stack, and outlives it.
  const stored = view.get('stack', stackId(stack))?.Preview ?? view.get('clone', cloneId(stack));
  return stored === undefined ? 'application' : role;
}

export function stackCountsFor(view: View, stack: string | undefined, concern: Concern): boolean {
  return roleCountsFor(roleOfStack(view, stack), concern);
}

/** A run can be inside a preview or a clone, so it counts only where its stack does too. */
export function serviceCountsFor(view: View, { Spec, Internal }: Service, concern: Concern): boolean {
  if (Internal.Run !== undefined && !roleCountsFor('run', concern)) return false;
  return stackCountsFor(view, Spec.Labels?.[STACK_LABEL], concern);
}

/** Scans all services, and returns those that a feature takes into account. */
export function servicesFor(view: View, concern: Concern): Service[] {
  return [...view.list('service')].filter((service) => serviceCountsFor(view, service, concern));
}

/** Scans all stored stacks, and returns those that a feature takes into account. */
export function stacksFor(view: View, concern: Concern): StoredStack[] {
  return [...view.list('stack')].filter(({ Spec }) => stackCountsFor(view, Spec.Name, concern));
}
