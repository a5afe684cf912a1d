import { assert, type Instant } from '../../../base/index.ts';
import type { RotationResult } from '../../../contract/index.ts';
import {
  decideRotation,
  type RotationScope,
  type RotationStep,
  stackOf,
  type Warning,
} from '../../../control/index.ts';
import { configReferences, isJob, type PayloadKind, type Service, secretReferences } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorOf } from '../../access/author-rules.ts';
import { authorizeRotation } from '../../access/rotation-rules.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findPayloadVersion } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import { checkRotatedCertificate } from '../../manager/route-certificates.ts';
import { checkRotatedPasswords } from '../../manager/stack-limits.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { readResponses } from '../services/responses.ts';
import { warningFields } from '../warnings.ts';

export function rotationHandlers(ports: ApiPorts) {
  return {
    'POST /secrets/{id}/rotate': (exchange, { Data }) => rotate(ports, exchange, 'secret', Data).then(json),
    'POST /configs/{id}/rotate': (exchange, { Data }) => rotate(ports, exchange, 'config', Data).then(json),
  } satisfies Handlers;
}

async function rotate(ports: ApiPorts, exchange: Exchange, kind: PayloadKind, Data = ''): Promise<RotationResult> {
  const { swarm, random } = ports;
  const { signal } = exchange;
  const permissions = exchange.identity?.permissions;
  const author = authorOf(exchange);
  const decide = (view: View, now: Instant, reference: string, onAuthorized?: (scope: RotationScope) => void) => {
    const member = findPayloadVersion(view, kind, reference);
    return decideRotation(view, kind, member, Data, {
      now,
      random,
      author,
      authorize(scope) {
        authorizeRotation(view, permissions, kind, member, scope);
        if (kind === 'secret') {
          checkRotatedPasswords(view, scope, Data);
          checkRotatedCertificate(view, scope, Data, now);
        }
        onAuthorized?.(scope);
      },
    });
  };
  const warnings: Warning[] = [];
  const commitStep = async (reference: string): Promise<RotationStep> => {
    let step: RotationStep | undefined;
    await commit(swarm, signal, `the ${kind}`, (view, now) => {
      step = decide(view, now, reference);
      return step.transaction;
    });
    assert(step !== undefined, 'a committed step must have been decided');
    exchange.subject = { id: step.successor.ID, name: step.successor.Spec.Name, services: step.services };
    warnings.push(...step.warnings);
    return step;
  };

  // Only an authorized rotation sends requests to the tasks.
  const before = await consistentView(swarm, signal);
  const users: Service[] = [];
  const planned = decide(before, requireManager(swarm).storeNow(), exchange.param('id'), ({ services }) =>
    users.push(...services),
  );
  const repeat = before.get(kind, planned.successor.ID) && { IsRepeat: true };
  const Responses = await readResponses(ports, before, withTheirStacks(before, users), signal);

  let step = await commitStep(exchange.param('id'));
  while (!step.isComplete) step = await commitStep(step.successor.ID);
  const { successor } = step;
  const references = kind === 'secret' ? secretReferences : configReferences;
  const Services = step.services.map(({ ID, Spec, Internal }) => ({
    ID,
    Name: Spec.Name ?? '',
    IsJob: isJob(Spec) || Internal.KeepsCompletion === true,
    IsMounted: references(Spec.TaskTemplate?.ContainerSpec ?? {}).some(({ id }) => id === successor.ID),
  }));
  return {
    ID: successor.ID,
    Name: successor.Spec.Name ?? '',
    Services,
    Responses,
    ...repeat,
    ...warningFields(warnings),
  };
}

/** Adds the other services of their stacks, because wrong content in a back end breaks the site in front of it. */
function withTheirStacks(view: View, services: readonly Service[]): Service[] {
  const stacks = new Set(services.flatMap((service) => stackOf(service) ?? []));
  const neighbors = [...stacks].flatMap((stack) => [...view.find('service', 'stack', stack)]);
  return [...new Set([...services, ...neighbors])].filter(({ Internal }) => Internal.Run === undefined);
}
