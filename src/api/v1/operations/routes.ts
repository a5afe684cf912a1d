/** Starts, describes and cancels restarts and restores. Rotations start in `../rotation`. */

import type { Instant } from '../../../base/index.ts';
import type { OperationStatus, RequestOf } from '../../../contract/index.ts';
import {
  cancelDeployment,
  checkRestarts,
  controlError,
  latestOperations,
  latestRecord,
  type OperationRequest,
  operationsInProgress,
  restartMembers,
  submitOperation,
  visibleView,
} from '../../../control/index.ts';
import { nameOf, type StackOperation, stackOperationId } from '../../../model/index.ts';
import type { View } from '../../../store/index.ts';
import { authorizeCancellation, authorizeRestart, maySeeOperation } from '../../access/operation-rules.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { findObject } from '../../lookup/objects.ts';
import { commit, consistentView, requireManager } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';
import { describeSteps } from '../stacks/describe.ts';
import { nextChange } from '../stacks/routes.ts';
import { startOperation } from '../stacks/start-operation.ts';
import { userOf } from '../stacks/submit.ts';
import { findSnapshots, prepareRestore } from '../volumes/restores.ts';

export function stackOperationHandlers(ports: ApiPorts) {
  const { swarm } = ports;
  return {
    'POST /operations/restart': (exchange, body) => restart(ports, exchange, body).then(json),
    'POST /operations/restore': (exchange, body) => restore(ports, exchange, body).then(json),
    'GET /operations': async ({ signal, identity, queryParams }) => {
      const view = await consistentView(swarm, signal);
      const stack = queryParams.get('stack');
      const operations = stack === null ? operationsInProgress(view) : latestOperations(view, stack);
      const visible = operations.filter((each) => maySeeOperation(identity?.permissions, each));
      return json(visible.map((operation) => describe(view, operation)));
    },
    'GET /operations/{id}': async (exchange) => {
      const { ID, Internal, Deployment } = find(await consistentView(swarm, exchange.signal), exchange);
      const isUnchanged = exchange.queryParams.get('after') === String(Internal.Revision);
      if (isUnchanged && Deployment.Phase !== 'ended') await nextChange(ports, ID, exchange.signal);
      const view = requireManager(swarm).view();
      return json(describe(view, find(view, exchange)));
    },
    'POST /operations/{id}/cancel': async (exchange) => {
      await commit(swarm, exchange.signal, 'the operation', (view, now) => {
        const operation = find(view, exchange);
        authorizeCancellation(view, exchange.identity?.permissions, operation);
        return cancelDeployment(view, operation, userOf(exchange), now);
      });
      const view = requireManager(swarm).view();
      return json(describe(view, find(view, exchange)));
    },
  } satisfies Handlers;
}

function find(view: View, exchange: Exchange): StackOperation {
  const id = exchange.param('id');
  const operation = view.get('operation', stackOperationId(Number(id)));
  if (operation !== undefined && maySeeOperation(exchange.identity?.permissions, operation)) return operation;
  throw controlError('object-not-found', { object: 'operation', id });
}

function describe(view: View, operation: StackOperation): OperationStatus {
  const { Number: ID, Kind, Stacks } = operation.Operation;
  return { ID, Kind, Stacks: [...Stacks], Deployment: describeSteps(view, operation, latestRecord(operation)) };
}

async function restart(ports: ApiPorts, exchange: Exchange, body: RequestOf<'POST /operations/restart'>) {
  const { swarm, random } = ports;
  const permissions = exchange.identity?.permissions;
  let members: OperationRequest['members'] = [];
  const plan = (view: View, now: Instant): OperationRequest => {
    const visible = visibleView(view, permissions);
    const requested = [...new Set(body.Services.map((reference) => findObject(visible, 'service', reference)))];
    members = restartMembers(view, { requested });
    const services = members.map(({ service }) => service);
    authorizeRestart(view, permissions, services);
    exchange.subject = { id: undefined, name: requested.map(({ Spec }) => Spec.Name).join(','), services };
    checkRestarts(view, members, body.Repeats === true, { now, random });
    return { subject: { Kind: 'restart' }, members };
  };
  const describePlan = () =>
    members.map(({ service, trigger }) => ({ Name: nameOf('service', service), Trigger: trigger }));
  const view = await consistentView(swarm, exchange.signal);
  const now = requireManager(swarm).storeNow();
  const request = plan(view, now);
  if (!body.DryRun) {
    const Operation = await startOperation(ports, exchange, plan, body.TimeoutSeconds);
    return { Operation, Restarts: describePlan() };
  }
  // A dry run fails for the same reasons as the operation would.
  submitOperation(view, request, { now, random, user: undefined });
  return { Restarts: describePlan() };
}

async function restore(ports: ApiPorts, exchange: Exchange, body: RequestOf<'POST /operations/restore'>) {
  const { Steps: lists, DryRun, Confirmed, ...target } = body;
  const ofSteps = await findSnapshots(ports, exchange, lists);
  const view = await consistentView(ports.swarm, exchange.signal);
  // The steps together may move a whole group, although each of them would split it.
  const recordIds = ofSteps.flat().flatMap(({ VolumeIDs = [] }) => VolumeIDs);
  const companions = recordIds.flatMap((id) => view.get('volumeRecord', id)?.Name ?? []);
  const prepared = await Array.fromAsync(ofSteps, (snapshots) =>
    prepareRestore(ports, exchange, target, { view, snapshots, companions }),
  );
  const Steps = prepared.map(({ plan }) => plan);
  const stacks = [...new Set(prepared.flatMap(({ stack }) => stack ?? []))];
  exchange.subject = { id: undefined, name: Steps.flatMap(({ Volumes }) => Volumes.map(({ Name }) => Name)).join(',') };
  const steps = prepared.map(({ step }) => step);
  const request: OperationRequest = { subject: { Kind: 'restore' }, members: [], stacks, steps };
  if (DryRun) {
    submitOperation(view, request, { now: view.storeTime, random: ports.random, user: undefined });
    return { Steps };
  }
  if (!Confirmed && Steps.some(({ NeedsConfirmation }) => NeedsConfirmation))
    throw invalid('the restore replaces data, stops tasks or has a risk, so it must be confirmed');
  return { Operation: await startOperation(ports, exchange, () => request), Steps };
}
