/**
 * Service affinity: the labels `ruche.placement.with` and `ruche.placement.apart`. This package resolves the rules,
 * evaluates them for the scheduler, and replaces the tasks that violate them. See docs/design/scheduler.md.
 */
export { AffinityCheck, describeGroup } from './check.ts';
export { domainOf, isActive, type Locate, locateInStore, type Presence } from './locate.ts';
export { affinityLoop } from './loop.ts';
export {
  type AffinityGroup,
  affinityWarnings,
  hasAffinityRules,
  type Relations,
  RuleGraph,
  relatedServices,
  relationsOf,
  servicesRunningWith,
} from './relations.ts';
export { affinityViolations } from './violations.ts';
