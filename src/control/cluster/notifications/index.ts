/**
 * Notifications. One leader job compares the cluster's problems with what has been reported to each destination, and queues the
 * difference. Another one sends the queue. Both keep their state in the destination, so a new leader continues it.
 */

export { type Findings, type ObservedProblem, problemCheckJob } from './check-job.ts';
export { type Delivery, deliveryJob, deliveryOf, type SendDelivery } from './delivery-job.ts';
export { deliveryProblems, destinationWrite } from './destinations.ts';
