/**
 * A plan describes a simulation as data: the cluster, and how often random faults and requests occur. Combining a plan
 * with a seed produces a scenario, which is a list of events at fixed times that can be saved, shrunk and replayed.
 */
export { clusterPlan } from './cluster-plan.ts';
export { defaultPlan } from './default-plan.ts';
export { type Fault, type FaultKind, faultSchema } from './fault.ts';
export { withoutMixes } from './mix.ts';
export { namedPlans } from './named-plans.ts';
export { type FaultFamily, type Plan, parsePlan, planSchema, type ScenarioEvent } from './plan.ts';
export { paramsSchema, type Request, type ServiceParams } from './request.ts';
export { generateScenario, type Scenario, scenarioToPlan, withMaxSizes } from './scenario.ts';
