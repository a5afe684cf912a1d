import type { Instant } from '../../../base/index.ts';
import { type RolloutStatus, rolloutStatusSchema } from '../../../contract/index.ts';
import { canaryPromotion, promotionTime, requireCanary, serviceRollback } from '../../../control/index.ts';
import { isKnownToRun, isLive, isOutdated } from '../../../control/tasks/index.ts';
import {
  clockOffsetMs,
  endedOnItsOwn,
  isReady,
  nameOf,
  parseInstant,
  type Service,
  type ServiceSpec,
  type Task,
  timestamp,
} from '../../../model/index.ts';
import { summarizeService } from '../../../status/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { apiError } from '../../errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseVersionParam } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { route } from '../../http/route.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

const query = {
  version: "The service's version. It ensures that the decision applies to the canary that was reviewed.",
};

export function rolloutOperations({ swarm }: ApiPorts): readonly Operation[] {
  const respond = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    return json(rolloutStatus(view, findObject(view, 'service', exchange.param('id'))));
  };
  const decide = async (exchange: Exchange, write: (view: View, service: Service, now: Instant) => Transaction) => {
    const version = parseVersionParam(exchange.query, 'service');
    await commit(swarm, exchange.signal, 'service', (view, now) => {
      const service = findObject(view, 'service', exchange.param('id'));
      if (service.Version.Index !== version) throw apiError('update-out-of-sequence');
      requireCanary(service);
      return write(view, service, now);
    });
    return respond(exchange);
  };
  return [
    {
      id: 'getRollout',
      summary: 'Compare the new and the previous version of a service',
      response: rolloutStatusSchema,
      route: route('GET /ruche/v1/services/{id}/rollout', 'service', 'read', respond),
    },
    {
      id: 'promoteCanary',
      summary: 'Continue an update that has a canary with all other replicas',
      query,
      response: rolloutStatusSchema,
      route: route('POST /ruche/v1/services/{id}/rollout/promote', 'service', 'update', (exchange) =>
        decide(exchange, (_view, service) => canaryPromotion(service)),
      ),
    },
    {
      id: 'abortCanary',
      summary: 'Return a service that has a canary to its previous version',
      query,
      response: rolloutStatusSchema,
      route: route('POST /ruche/v1/services/{id}/rollout/abort', 'service', 'update', (exchange) =>
        decide(exchange, (view, service, now) => serviceRollback(view, service, now).transaction),
      ),
    },
  ];
}

function rolloutStatus(view: View, service: Service): RolloutStatus {
  const offsetMs = clockOffsetMs(view);
  const startedAt = parseInstant(service.UpdateStatus?.StartedAt ?? service.UpdatedAt) ?? 0;
  const tasks = [...view.tasksOfService(service.ID)];
  const describe = (spec: ServiceSpec | undefined, own: readonly Task[]): RolloutStatus['Current'] => {
    const live = own.filter(isLive);
    const running = live.filter((task) => isKnownToRun(view, task));
    const failed = own.filter((task) => endedOnItsOwn(task) && task.Internal.AppliedAt + offsetMs >= startedAt);
    return {
      Image: spec?.TaskTemplate?.ContainerSpec?.Image ?? '',
      Tasks: live.length,
      Ready: running.filter(({ Status }) => isReady(Status)).length,
      Failures: failed.length,
      RunningTaskIDs: running.map(({ ID }) => ID),
    };
  };
  const previous = tasks.filter((task) => isOutdated(view, service, task));
  const current = tasks.filter((task) => !isOutdated(view, service, task));
  const { Rollout, DesiredTasks } = summarizeService(view, service);
  const promoteAt = promotionTime(view, service);
  const hasPrevious = service.Internal.Canary !== undefined || previous.some(isLive);
  return {
    ServiceID: service.ID,
    ServiceName: nameOf('service', service),
    Version: service.Version.Index,
    ...(Rollout && { Rollout }),
    DesiredTasks,
    ...(promoteAt !== undefined && { PromotesAt: timestamp(promoteAt + offsetMs) }),
    Current: describe(service.Spec, current),
    ...(hasPrevious && { Previous: describe(service.PreviousSpec, previous) }),
  };
}
