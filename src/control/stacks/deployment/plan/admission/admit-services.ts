/** Takes each service of a revision through the rules of `services/admission`. */
import type { View } from '../../../../../store/index.ts';
import { type Finding, withNamedSubject } from '../../../../runtime/write-context.ts';
import { type PlannedOrigin, review } from '../../../../services/admission/index.ts';
import { about } from '../../revisions/errors.ts';
import { nameOfSpec, servicesOfStack } from '../../revisions/lookup.ts';
import type { PlanRequest } from '../inputs.ts';
import { type ProposedRevision, withFindings } from '../proposed-revision.ts';

export function originOf(view: View, request: PlanRequest): PlannedOrigin | 'removal' {
  const isRestore = request.kind === 'rollback' && servicesOfStack(view, request.stack).size === 0;
  return isRestore ? 'restore' : request.kind;
}

/** Returns the revision with what its services keep, and with the findings of the rules. */
export function admitServices(proposed: ProposedRevision, request: PlanRequest): ProposedRevision {
  const { view, stack, content, kept } = proposed;
  const origin = originOf(view, request);
  if (origin === 'removal') return proposed;
  const liveServices = servicesOfStack(view, stack);
  const findings: Finding[] = [];
  const Services = content.Services.map((service) => {
    const name = nameOfSpec(service.Spec);
    if (kept?.has(name)) return service;
    const write = { view, origin, live: liveServices.get(name), spec: service.Spec };
    const { spec, warnings, refusals } = about(`service ${name}`, () => review(write));
    findings.push(...warnings.map(withNamedSubject), ...refusals);
    return { ...service, Spec: spec };
  });
  return withFindings({ ...proposed, content: { ...content, Services } }, findings);
}
