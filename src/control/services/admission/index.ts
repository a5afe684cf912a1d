/** Admission compares every write of a service with what the service has. See docs/design/admission.md. */
export {
  type Admitted,
  admit,
  listRefusals,
  type RevisionChecks,
  review,
  reviewRevision,
  withOption,
} from './admit.ts';
export { earlierDatabaseLabels } from './databases.ts';
export { describeKeptVolumes } from './mounts.ts';
export { dockerOriginOf, type PlannedOrigin } from './origin.ts';
export { describeReplacement, hasSameData, sourceOf } from './replaced-data.ts';
export type { PlanContext } from './rule.ts';
export type { RevisionRuleName } from './rules.ts';
export { environmentOf } from './variables.ts';
