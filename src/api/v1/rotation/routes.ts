import { assert } from '../../../base/index.ts';
import type { RotationResult } from '../../../contract/index.ts';
import { decideRotation, type RotationStep, type Warning } from '../../../control/index.ts';
import { isJob, type PayloadKind } from '../../../model/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { authorizeRotation } from '../../access/rotation-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findPayloadVersion } from '../../lookup/objects.ts';
import { commit } from '../../manager/manager-access.ts';
import { checkRotatedPasswords } from '../../manager/stack-limits.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { warningFields } from '../warnings.ts';

export function rotationHandlers(ports: ApiPorts) {
  return {
    'POST /secrets/{id}/rotate': (exchange, { Data }) => rotate(ports, exchange, 'secret', Data).then(json),
    'POST /configs/{id}/rotate': (exchange, { Data }) => rotate(ports, exchange, 'config', Data).then(json),
  } satisfies Handlers;
}

async function rotate(
  { swarm, random }: ApiPorts,
  exchange: Exchange,
  kind: PayloadKind,
  Data = '',
): Promise<RotationResult> {
  const permissions = exchange.identity?.permissions;
  const author = authorOf(exchange);
  const warnings: Warning[] = [];
  const commitStep = async (reference: string): Promise<RotationStep> => {
    let step: RotationStep | undefined;
    await commit(swarm, exchange.signal, `the ${kind}`, (view, now) => {
      const member = findPayloadVersion(view, kind, reference);
      step = decideRotation(view, kind, member, Data, {
        now,
        random,
        author,
        authorize(scope) {
          authorizeRotation(view, permissions, kind, member, scope);
          if (kind === 'secret') checkRotatedPasswords(view, scope, Data);
        },
      });
      return step.transaction;
    });
    assert(step !== undefined, 'a committed step must have been decided');
    exchange.subject = { id: step.successor.ID, name: step.successor.Spec.Name, services: step.services };
    warnings.push(...step.warnings);
    return step;
  };

  let step = await commitStep(exchange.param('id'));
  while (!step.isComplete) step = await commitStep(step.successor.ID);
  const Services = step.services.map(({ ID, Spec, Internal }) => ({
    ID,
    Name: Spec.Name ?? '',
    IsJob: isJob(Spec) || Internal.KeepsCompletion === true,
  }));
  return { ID: step.successor.ID, Name: step.successor.Spec.Name ?? '', Services, ...warningFields(warnings) };
}
