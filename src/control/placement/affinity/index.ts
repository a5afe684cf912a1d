/**
 * Service affinity: the labels `ruche.placement.with` and `ruche.placement.apart`. This package evaluates the rules for the
 * scheduler, and replaces the tasks that violate them. `../groups` resolves them. See docs/design/scheduler.md.
 */
export { AffinityCheck, describeGroup } from './check.ts';
export { domainOf, isActive, type Locate, locateInStore, type Presence } from './locate.ts';
export { affinityLoop } from './loop.ts';
export { affinityViolations } from './violations.ts';
