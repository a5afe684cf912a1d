import { assert, type Instant } from '../../../base/index.ts';
import type { RequestOf, RotationResult } from '../../../contract/index.ts';
import { isCompletedOneShot, planRotation, type RotationScope, type Warning, warning } from '../../../control/index.ts';
import { isJob, nameOf, type PayloadKind } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { authorizeRotation } from '../../access/rotation-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findPayloadVersion } from '../../lookup/objects.ts';
import { consistentView, requireManager } from '../../manager/manager-access.ts';
import { checkRotatedCertificate } from '../../manager/route-certificates.ts';
import { checkRotatedPasswords } from '../../manager/stack-limits.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { checkRotatedLogins, replacesPassword } from '../stacks/database-logins.ts';
import { startOperation } from '../stacks/start-operation.ts';
import { warningFields } from '../warnings.ts';

export function rotationHandlers(ports: ApiPorts) {
  return {
    'POST /secrets/{id}/rotate': (exchange, body) => rotate(ports, exchange, 'secret', body).then(json),
    'POST /configs/{id}/rotate': (exchange, body) => rotate(ports, exchange, 'config', body).then(json),
  } satisfies Handlers;
}

async function rotate(
  ports: ApiPorts,
  exchange: Exchange,
  kind: PayloadKind,
  { Data = '', SkipsRollback }: RequestOf<'POST /secrets/{id}/rotate'>,
): Promise<RotationResult> {
  const options = { random: ports.random, author: authorOf(exchange), skipsRollback: SkipsRollback };
  let result: Omit<RotationResult, 'Operation'> | undefined;
  const unverified: Warning[] = [];
  let authorized: RotationScope | undefined;
  const plan = (view: View, now: Instant) => {
    const member = findPayloadVersion(view, kind, exchange.param('id'));
    const authorize = (scope: RotationScope) => {
      authorizeRotation(view, exchange.identity?.permissions, kind, member, scope);
      authorized = scope;
      if (kind !== 'secret') return;
      checkRotatedPasswords(view, scope, Data);
      checkRotatedCertificate(view, scope, Data, now);
    };
    const { successor, services, warnings, operation } = planRotation(view, kind, member, Data, {
      ...options,
      now,
      authorize,
    });
    exchange.subject = {
      id: successor.ID,
      name: successor.Spec.Name,
      services: services.map(({ service }) => service),
    };
    const Services = services.map(({ service, isMounted }) => ({
      ID: service.ID,
      Name: nameOf('service', service),
      IsJob: isJob(service.Spec) || isCompletedOneShot(view, service),
      IsMounted: isMounted,
    }));
    result = {
      ID: successor.ID,
      Name: nameOf(kind, successor),
      Services,
      ...warningFields([...warnings, ...unverified]),
    };
    return operation;
  };

  const view = await consistentView(ports.swarm, exchange.signal);
  const isNew = typeof plan(view, requireManager(ports.swarm).storeNow()) !== 'number';
  assert(authorized !== undefined, 'a planned rotation has been authorized');
  const doubts = isNew ? await checkRotatedLogins(ports, view, authorized, Data, exchange.signal) : [];
  unverified.push(...doubts.map(({ code, subject, message }) => warning(code, subject, message)));
  // A rollback would give the clients a password that the database no longer accepts.
  if (isNew) options.skipsRollback ||= await replacesPassword(ports, view, authorized, Data, exchange.signal);
  const Operation = await startOperation(ports, exchange, plan);
  assert(result !== undefined, 'a started rotation must have been planned');
  return { ...result, Operation };
}
