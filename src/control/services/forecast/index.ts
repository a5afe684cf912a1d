/** Predicts the effect of a failure, a drain or a change by running the control loops on a copy of the state. */
export { Forecast, type Prediction, type Scenario } from './forecast.ts';
export { hasLeases, type ReplicaOutcome, type ServiceOutcome } from './outcomes.ts';
