/**
 * Plans: what happens in a run, as data. A plan says how often chance does what; drawn with a seed it is a scenario, a list of events
 * at fixed times, which may be written down, cut short and replayed.
 */
export { clusterPlan } from './cluster-plan.ts';
export { defaultPlan } from './default-plan.ts';
export { type Fault, type FaultKind, faultSchema } from './fault.ts';
export { unmixed } from './mix.ts';
export { namedPlans } from './named-plans.ts';
export { type FaultFamily, type Plan, parsePlan, planSchema, type ScenarioEvent } from './plan.ts';
export { type Request, type Wish, wishSchema } from './request.ts';
export { atItsLargest, drawScenario, planOf, type Scenario } from './scenario.ts';
