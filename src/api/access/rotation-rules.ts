/** A rotation writes files into services, so it requires everything that updating each of those services would. */
import { type RotationScope, stackOf } from '../../control/index.ts';
import type { Config, PayloadKind, Permissions, Secret } from '../../model/index.ts';
import type { View } from '../../store/index.ts';
import { MAX_DATA_BODY_BYTES } from '../http/body.ts';
import { denied } from '../http/errors.ts';
import { findPayloadVersion } from '../lookup/objects.ts';
import { checkPreviewRights } from './preview-rules.ts';
import { payloadRequirements, serviceRequirements } from './privileges.ts';
import { pin } from './read-rules.ts';
import type { Guard } from './rule-context.ts';
import { authorityOf } from './stack-rules.ts';
import { check, checkAutomaticRollback, checkNew, checkService } from './write-rules.ts';

/** Checks only the role. The handler calls `authorizeRotation` in the step that commits. */
export function rotatePayload(kind: PayloadKind): Guard {
  return async (context) => {
    check(context, `the ${kind}`, pin(context, (view, id) => findPayloadVersion(view, kind, id)).Spec);
    // The gate checks the grants again after the rule, so that a slow body cannot outlast a revocation.
    await context.exchange.readBody(MAX_DATA_BODY_BYTES);
    return undefined;
  };
}

export function authorizeRotation(
  view: View,
  permissions: Permissions | undefined,
  kind: PayloadKind,
  member: Secret | Config,
  { created, services, keptSpecs }: RotationScope,
): void {
  checkPreviewRights(view, stackOf(member) ?? '', { payloads: created ? [created.Spec] : [] });
  if (permissions === undefined || permissions.isAdmin) return;
  const authority = authorityOf(view, permissions);
  check(authority, `the ${kind}`, member.Spec);
  // The errors below name services and stacks.
  if (![...services.map(({ Spec }) => Spec), ...keptSpecs].every((Spec) => permissions.views(stackOf({ Spec }))))
    throw denied(`the ${kind} is in use outside your stacks, so an administrator must rotate it`);
  if (created !== undefined) checkNew(authority, `the ${kind}`, created.Spec, payloadRequirements(created.Spec));
  for (const service of services) {
    checkService(authority, `service ${service.Spec.Name}, which uses the ${kind},`, service.Spec);
    checkAutomaticRollback(authority, service, service.Spec);
  }
  for (const spec of keptSpecs) {
    const what = `a rollback would give the new content to an earlier spec of service ${spec.Name}, which`;
    check(authority, what, spec, serviceRequirements(authority, spec, true, spec));
  }
}
