/** Follows the rules that tie live services to one node. */
import { reachable } from '../../../base/index.ts';
import { requiresSameNode, type Service } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { isGlobal } from '../../replicas/tasks/index.ts';
import { RuleGraph } from './relations.ts';

/** Reports whether a service can be in a group. A global service already runs on every node, and a one-off task is never replaced. */
export function canChangeNode(service: Service): boolean {
  return !isGlobal(service) && service.Internal.Run === undefined;
}

/** Returns the services whose node a service requires, and those that require its node. Mutual rules appear in both lists. */
export function directTies(rules: RuleGraph, service: Service): Record<'leaders' | 'followers', readonly Service[]> {
  const { groups = [], outgoing = [], incoming = [] } = rules.relationsOf(service) ?? {};
  const mutual = groups.find(({ topology }) => topology === undefined)?.members ?? [];
  const targets = outgoing.filter(({ rule }) => requiresSameNode(rule)).map(({ target }) => target);
  const owners = incoming.filter(({ rule }) => requiresSameNode(rule)).map(({ owner }) => owner);
  return {
    leaders: [...mutual, ...targets].filter(canChangeNode),
    followers: [...mutual, ...owners].filter(canChangeNode),
  };
}

/** Returns the services that a rule ties directly to a service. They include the service only if it requires its own node. */
export function neighborsByRule(rules: RuleGraph, service: Service): Service[] {
  const { leaders, followers } = directTies(rules, service);
  return [...leaders, ...followers];
}

/** Returns some services, and all that rules tie to them in either direction. */
export function servicesTiedTo(view: View, services: Iterable<Service>): Service[] {
  const rules = new RuleGraph(view);
  return [...reachable(services, (service) => neighborsByRule(rules, service))];
}

/** Returns a service, and all whose node it requires. The scheduler places it only beside them. */
export function servicesRequiredBy(view: View, service: Service): Service[] {
  const rules = new RuleGraph(view);
  return [...reachable([service], (member) => directTies(rules, member).leaders)];
}

/**
 * Returns the members of a group that would not follow when `moved` change their node.
 *
 * An operation moves only the members with data. The scheduler then replaces the tasks of each member whose rules lead to one of
 * those. A member that is only named by the rules of others, such as a cache that an application requires, has no reason to leave.
 */
export function findUnboundServices(view: View, members: readonly Service[], moved: Iterable<Service>): Service[] {
  const rules = new RuleGraph(view);
  const bound = reachable(moved, (service) => directTies(rules, service).followers);
  return members.filter((service) => !bound.has(service));
}
