import type { Instant } from '../../../base/index.ts';
import { changeKinds, type RolloutStatus } from '../../../contract/index.ts';
import {
  type AwaitedChange,
  budgetOverride,
  canaryPromotion,
  changeProgress,
  promotionTime,
  requireCanary,
  serviceRestart,
  serviceRollback,
} from '../../../control/index.ts';
import { dependsOnOf, isUp, replicaState } from '../../../control/replicas/state/index.ts';
import { isKnownToRun, isLive, isOutdated } from '../../../control/replicas/tasks/index.ts';
import {
  clockOffsetMs,
  endedOnItsOwn,
  nameOf,
  parseInstant,
  type Service,
  type ServiceSpec,
  type Task,
  timestamp,
} from '../../../model/index.ts';
import { summarizeService } from '../../../status/index.ts';
import type { Transaction, View } from '../../../store/index.ts';
import { commitWrite } from '../../access/commit-write.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { parseVersionParam } from '../../http/query.ts';
import { json } from '../../http/response.ts';
import { findObject, findSubject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { booleanParameter } from '../stacks/submit.ts';
import { readResponses } from './responses.ts';

export function rolloutHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  const respond = async (exchange: Exchange) => {
    const view = await consistentView(swarm, exchange.signal);
    return json(rolloutStatus(view, findObject(view, 'service', exchange.param('id'))));
  };
  const decide = async (
    exchange: Exchange<'version'>,
    write: (view: View, service: Service, now: Instant) => Transaction,
  ) => {
    const version = parseVersionParam(exchange.queryParams, 'service');
    await commit(swarm, exchange.signal, 'service', (view, now) => {
      const service = findObject(view, 'service', exchange.param('id'));
      if (service.Version.Index !== version) throw apiError('update-out-of-sequence');
      requireCanary(service);
      return write(view, service, now);
    });
    return respond(exchange);
  };
  return {
    'GET /services/{id}/rollout': respond,
    'GET /services/{id}/responses': async (exchange) => {
      const view = await consistentView(swarm, exchange.signal);
      const service = findObject(view, 'service', exchange.param('id'));
      return json({ Responses: await readResponses(ports, view, [service], exchange.signal) });
    },
    'GET /services/{id}/progress': async (exchange) => {
      const change = parseChange(exchange);
      const view = await consistentView(swarm, exchange.signal);
      const service = findObject(view, 'service', exchange.param('id'));
      const { state, ready, desired, message } = changeProgress(
        view,
        service,
        change,
        requireManager(swarm).storeNow(),
      );
      return json({ State: state, Ready: ready, Desired: desired, ...(message && { Message: message }) });
    },
    'POST /services/{id}/rollout/promote': (exchange) => decide(exchange, (_view, service) => canaryPromotion(service)),
    'POST /services/{id}/rollout/abort': (exchange) =>
      decide(exchange, (view, service, now) => serviceRollback(view, service, now).transaction),
    'POST /services/{id}/rollout/force': async (exchange) => {
      const version = parseVersionParam(exchange.queryParams, 'service');
      await commit(swarm, exchange.signal, 'service', (view, now) => {
        const service = findSubject(view, 'service', exchange);
        if (service.Version.Index !== version) throw apiError('update-out-of-sequence');
        return budgetOverride(view, service, { now, random: ports.random, clockOffsetMs: clockOffsetMs(view) });
      });
      return respond(exchange);
    },
    'POST /services/{id}/restart': async (exchange) => {
      const version = parseVersionParam(exchange.queryParams, 'service');
      await commitWrite(ports, exchange, 'the service', (view, context) => {
        const service = findSubject(view, 'service', exchange);
        if (service.Version.Index !== version) throw apiError('update-out-of-sequence');
        return serviceRestart(view, service, context, { repeats: booleanParameter(exchange, 'repeat') });
      });
      return respond(exchange);
    },
  } satisfies Handlers;
}

function parseChange({ queryParams: query }: Exchange<'kind' | 'version'>): AwaitedChange {
  const kind = changeKinds.find((known) => known === query.get('kind'));
  if (kind === undefined) throw invalid(`kind must be one of: ${changeKinds.join(', ')}`);
  return { kind, version: parseVersionParam(query, 'service') };
}

function rolloutStatus(view: View, service: Service): RolloutStatus {
  const offsetMs = clockOffsetMs(view);
  const startedAt = parseInstant(service.UpdateStatus?.StartedAt ?? service.UpdatedAt) ?? 0;
  const tasks = [...view.tasksOfService(service.ID)];
  const observation = { since: view.storeTime, now: view.storeTime, version: 'any' } as const;
  const describe = (spec: ServiceSpec | undefined, own: readonly Task[]): RolloutStatus['Current'] => {
    const live = own.filter(isLive);
    const running = live.filter((task) => isKnownToRun(view, task));
    const failed = own.filter((task) => endedOnItsOwn(task) && task.Internal.AppliedAt + offsetMs >= startedAt);
    return {
      Image: spec?.TaskTemplate?.ContainerSpec?.Image ?? '',
      Tasks: live.length,
      Ready: running.filter((task) => isUp(replicaState(view, service, [task], observation))).length,
      Failures: failed.length,
      RunningTaskIDs: running.map(({ ID }) => ID),
    };
  };
  const previous = tasks.filter((task) => isOutdated(view, service, task));
  const current = tasks.filter((task) => !isOutdated(view, service, task));
  const { Rollout, DesiredTasks } = summarizeService(view, service);
  const promoteAt = promotionTime(view, service);
  const hasPrevious = service.Internal.Canary !== undefined || previous.some(isLive);
  const DependsOn = dependsOnOf(view, service).map(({ Service, Restart = false }) => ({ Service, Restart }));
  return {
    ServiceID: service.ID,
    ServiceName: nameOf('service', service),
    Version: service.Version.Index,
    ...(Rollout && { Rollout }),
    DesiredTasks,
    ...(promoteAt !== undefined && { PromotesAt: timestamp(promoteAt + offsetMs) }),
    Current: describe(service.Spec, current),
    ...(hasPrevious && { Previous: describe(service.PreviousSpec, previous) }),
    ...(DependsOn.length > 0 && { DependsOn }),
  };
}
