/** Admission compares every write of a service with what the service has. See docs/design/admission.md. */
export { type Admitted, admit, listRefusals, review } from './admit.ts';
export { earlierDatabaseLabels } from './databases.ts';
export { describeKeptVolumes } from './mounts.ts';
export { type Exemption, exempt, type PlannedOrigin } from './origin.ts';
